/**
 * A node exchanges no data with peers that would harm it:
 *
 * - Version 0.3.0 takes the records of a stream for the leftovers of an emptied collection, and would delete them on all nodes.
 * - Versions 0.4.0 and 0.5.0 take the members of consumer groups for records, hide binary keys, and put them into other partitions.
 * - A node without voters accepts writes that no majority has seen.
 * - A node that does not keep the voters' history yet, or runs 0.6.0, could never discard what it gets from a deposed primary.
 */
import type { DerivedRows } from "../../core/collections/derived.ts";
import { LACKS_VOTERS } from "../../core/interface/voters.ts";
import type { VoterExtras } from "../../core/wire/extras.ts";
import type { Message, Ping } from "../../core/wire/message.ts";
import type { Membership } from "../membership/membership.ts";
import type { Copy } from "./copy.ts";

interface Kind {
  readonly flag: "storesStreams" | "storesGroups";
  readonly isIn: (rows: DerivedRows) => boolean;
  readonly why: string;
}

/** The kinds of entries that a peer must have announced. */
const KINDS: readonly Kind[] = [
  { flag: "storesStreams", isIn: (rows) => rows.streamEntries > 0, why: "it runs version 0.3.0 or older, and this cluster has streams" },
  {
    flag: "storesGroups",
    isIn: (rows) => rows.groupEntries > 0,
    why: "it runs a version without consumer groups, and this cluster has some",
  },
  { flag: "storesGroups", isIn: (rows) => rows.hasBinaryKeys, why: "it runs a version without binary keys, and this cluster has some" },
];

const LACKS_HISTORY = "it runs version 0.6.0, and the voters of this cluster keep one history";

export function isDownAsTooOld(whyDown: string | undefined): boolean {
  return whyDown === LACKS_HISTORY || KINDS.some(({ why }) => why === whyDown);
}

/** The requests that read or change data. */
const DATA_REQUESTS: ReadonlySet<Message["kind"]> = new Set(["push", "repair-request", "read-request", "bundle"]);

export class OlderPeers {
  readonly #membership: Membership;
  readonly #copies: () => Iterable<Copy>;
  readonly #own: () => VoterExtras | undefined;

  constructor(membership: Membership, copies: () => Iterable<Copy>, own: () => VoterExtras | undefined) {
    this.#own = own;
    this.#membership = membership;
    this.#copies = copies;
  }

  /** Why the sender of this pong counts as down; undefined if it may be used. */
  whyRefused(from: string, { extras }: Ping): string | undefined {
    const own = this.#own();
    if (extras?.hasVoters !== true && own?.needsVoters === true) return LACKS_VOTERS;
    if (extras?.keepsHistory === undefined && own?.keepsHistory === true) return LACKS_HISTORY;
    const lacked = KINDS.find((kind) => extras?.[kind.flag] !== true && this.#holds(kind));
    const member = lacked && this.#membership.find(from);
    if (member !== undefined) member[lacked!.flag] = false;
    return lacked?.why;
  }

  /** A node may request a repair or a key before it has answered a ping, so those requests announce what it knows. */
  blocks({ kind, extras }: Message): boolean {
    if (!DATA_REQUESTS.has(kind)) return false;
    const own = this.#own();
    if (extras?.hasVoters !== true && own?.needsVoters === true) return true;
    if ((extras?.keepsHistory === true) !== (own?.keepsHistory === true)) return true;
    const sender = extras?.id === undefined ? undefined : this.#membership.findNode({ id: extras.id, instance: "" });
    return KINDS.some((one) => extras?.[one.flag] !== true && sender?.[one.flag] !== true && this.#holds(one));
  }

  #holds({ isIn }: Kind): boolean {
    for (const { store } of this.#copies()) if (isIn(store.collections)) return true;
    return false;
  }
}
