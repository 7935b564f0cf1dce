/** A message as the HTTP request that carries it: which headers go with its frame, and what of it this peer can read. */
import { EXTRAS_HEADER } from "../../core/wire/extras.ts";
import { encodeFrame } from "../../core/wire/frame.ts";
import { withoutExtras, type Message } from "../../core/wire/message.ts";
import { PAGES_WANTED } from "../../core/wire/pages.ts";

export interface Exchange {
  readonly method: string;
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array | undefined;
  /** So much longer than others its answer may take. */
  readonly waitMs?: number | undefined;
}

/** What the request depends on. */
interface AskedPeer {
  /** Defined when requests are signed. */
  readonly conversation: object | undefined;
  readonly readsExtras?: boolean;
}

const FRAME_HEADERS = { "content-type": "application/octet-stream" };

/**
 * A ping says itself where it comes from; of the others the receiver wants to know only some. Signed answers are whole. Whoever is asked with
 * extras answers with extras; of a peer that is not known to read them, a header asks for them, because released nodes pass over it.
 */
export function requestOf(message: Message, { conversation, readsExtras }: AskedPeer, from: string): Exchange {
  const wanted = message.kind === "repair-request" && message.onePage !== true && conversation === undefined ? PAGES_WANTED : undefined;
  const head = message.kind === "ping" ? FRAME_HEADERS : { ...FRAME_HEADERS, from, ...wanted };
  if (readsExtras) return { method: "POST", path: "/peer", headers: head, body: encodeFrame({ ...message, extras: message.extras ?? {} }) };
  return { method: "POST", path: "/peer", headers: { ...head, [EXTRAS_HEADER]: "1" }, body: encodeFrame(withoutExtras(message)) };
}
