/**
 * Keeps streams away from nodes that do not know them. Version 0.3.0 takes their records for the leftovers of an emptied collection, and
 * would delete them on all nodes. So a node that holds a stream exchanges no data with such a peer.
 */
import type { Message, Ping } from "../../core/wire/message.ts";
import type { Membership } from "../membership/membership.ts";
import type { Copy } from "./copy.ts";

export const LACKS_STREAMS = "it runs version 0.3.0 or older, and this cluster has streams";

/** The requests that read or change data. */
const DATA_REQUESTS: ReadonlySet<Message["kind"]> = new Set(["push", "repair-request", "read-request", "bundle"]);

export class OlderPeers {
  readonly #membership: Membership;
  readonly #copies: () => Iterable<Copy>;

  constructor(membership: Membership, copies: () => Iterable<Copy>) {
    this.#membership = membership;
    this.#copies = copies;
  }

  /** Why the sender of this pong counts as down; undefined if it may be used. */
  whyRefused(from: string, { extras }: Ping): string | undefined {
    if (extras?.storesStreams === true || !this.#holdsStreams) return undefined;
    const member = this.#membership.find(from);
    if (member !== undefined) member.storesStreams = false;
    return LACKS_STREAMS;
  }

  /** A node may request its first repair before it has answered a ping, so that request announces streams itself. */
  blocks({ kind, extras }: Message): boolean {
    if (!DATA_REQUESTS.has(kind) || extras?.storesStreams === true) return false;
    const sender = extras?.id === undefined ? undefined : this.#membership.findNode({ id: extras.id, instance: "" });
    return sender?.storesStreams !== true && this.#holdsStreams;
  }

  get #holdsStreams(): boolean {
    for (const { store } of this.#copies()) if (store.collections.streamEntries > 0) return true;
    return false;
  }
}
