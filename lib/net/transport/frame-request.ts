/** Builds the HTTP request for a message: its headers, and a frame that the peer's version can read. */
import { EXTRAS_HEADER } from "../../core/wire/extras.ts";
import { encodeFrame } from "../../core/wire/frame.ts";
import { withoutExtras, type Message } from "../../core/wire/message.ts";
import { PAGES_WANTED } from "../../core/wire/pages.ts";

export interface Exchange {
  readonly method: string;
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array | undefined;
  /** Added to the timeout of this request. */
  readonly waitMs?: number | undefined;
}

interface TargetPeer {
  /** Defined when requests are signed. */
  readonly session: object | undefined;
  readonly readsExtras?: boolean;
}

const FRAME_HEADERS = { "content-type": "application/octet-stream" };

/**
 * A ping contains its sender's address, so it needs no From header. Signed responses cannot be streamed in pages. A peer replies with
 * extras if the request has extras. Until a peer is known to read them, they are requested with a header, which older nodes ignore.
 */
export function requestOf(message: Message, { session, readsExtras }: TargetPeer, from: string): Exchange {
  const wanted = message.kind === "repair-request" && message.onePage !== true && session === undefined ? PAGES_WANTED : undefined;
  const head = message.kind === "ping" ? FRAME_HEADERS : { ...FRAME_HEADERS, from, ...wanted };
  if (readsExtras) return { method: "POST", path: "/peer", headers: head, body: encodeFrame({ ...message, extras: message.extras ?? {} }) };
  return { method: "POST", path: "/peer", headers: { ...head, [EXTRAS_HEADER]: "1" }, body: encodeFrame(withoutExtras(message)) };
}
