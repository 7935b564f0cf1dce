/**
 * Handoff receipts: the proof that a node needs before it gives up data.
 *
 *   source                                     holder
 *   freezes its data under a random mark
 *   sends the mark with its pings      ──────► starts a repair from the source
 *   puts the mark on the last page     ──────► the repair ends as `joined`, and becomes durable
 *   may give up the data               ◄────── sends the mark back: the receipt
 *
 * Equal counts or digests prove nothing: the other side may hold older values, or be about to give up its own copy.
 *
 * A mark is used for one freeze and is kept in memory only. So a late or duplicated receipt is either valid or ignored, and a restart
 * voids it. A lost receipt is repeated with the next ping.
 */
import { newIncarnation } from "../../core/data/dot.ts";
import type { Random } from "../../core/ports.ts";
import { RECEIPTS_MAX } from "../../core/wire/extras.ts";

/** The source's side. Its owner must not add anything to the data while `mark` is set. */
export class Freeze {
  readonly #random: Random;
  #mark: string | undefined;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Undefined while the data is not frozen. */
  get mark(): string | undefined {
    return this.#mark;
  }

  begin(): void {
    this.#mark = newIncarnation(this.#random);
  }

  end(): void {
    this.#mark = undefined;
  }

  isProvenBy(receipts: readonly string[]): boolean {
    return this.#mark !== undefined && receipts.includes(this.#mark);
  }
}

/** The holder's side: which peers wait for a receipt, and which have been issued one. */
export class Receipts {
  readonly #byPeer = new Map<string, { readonly mark: string; isIssued: boolean }>();

  /** The receipts to send. Like every output, they leave the node only after the changes before them are durable. */
  get issued(): string[] {
    return [...this.#byPeer.values()].flatMap(({ mark, isIssued }) => (isIssued ? mark : [])).slice(0, RECEIPTS_MAX);
  }

  /** The peer's current mark; undefined if its data is not frozen. */
  onMark(peer: string, mark: string | undefined): void {
    if (mark === undefined) this.#byPeer.delete(peer);
    else if (this.#byPeer.get(peer)?.mark !== mark) this.#byPeer.set(peer, { mark, isIssued: false });
  }

  /** The mark for which the peer still needs a receipt. */
  awaitedBy(peer: string): string | undefined {
    const request = this.#byPeer.get(peer);
    return request?.isIssued === false ? request.mark : undefined;
  }

  /**
   * A repair from the peer has joined. `atStart`: the awaited mark when it began. `onLastPage`: the mark on its last page, which shows
   * that the frozen node answered, and not another process at its address.
   */
  onJoined(peer: string, atStart: string | undefined, onLastPage: string | undefined): void {
    const request = this.#byPeer.get(peer);
    if (request === undefined) return;
    if (request.mark === atStart && request.mark === onLastPage) request.isIssued = true;
  }

  /** This node can no longer vouch for what it has repaired. */
  revokeAll(): void {
    this.#byPeer.clear();
  }
}
