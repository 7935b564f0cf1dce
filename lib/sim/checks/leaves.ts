/**
 * Checks that a node gives up its data only on proof.
 *
 *   frozen     a leaving node adds nothing to its data, and issues no receipts
 *   receipt    when a receipt is sent, the sender's disk knows every write of the frozen data
 *   left       without the leaver's disk, the remaining disks decide the fate of every write as they did with it
 *   proof      a node leaves only after a receipt for its current freeze was sent
 *
 * `receipt` and `left` excuse the keys that a disk has lost since the freeze: no protocol can help a holder that is wiped after its receipt.
 */
import type { Replica } from "../../cluster/replica/replica.ts";
import { Context } from "../../core/data/context.ts";
import type { Message } from "../../core/wire/message.ts";
import type { Coverage } from "../coverage.ts";
import type { Events } from "../events.ts";
import type { Disk } from "../world/disk.ts";
import { fateOf, type Ledger } from "./ledger.ts";
import { intercept } from "../intercept.ts";
import type { Shares } from "../shares.ts";
import type { Losses } from "../world/losses.ts";

/** The part of the world that these checks need. */
export interface WorldView {
  readonly events: Events;
  readonly coverage: Coverage;
  readonly ledger: Ledger;
  readonly disks: ReadonlyMap<string, Disk>;
  readonly ids: ReadonlyMap<string, ReadonlySet<string>>;
  readonly losses: Losses;
  readonly shares: Shares;
  fail(check: string, detail: string): void;
  recomputeFates(): void;
}

interface Frozen {
  readonly node: string;
  readonly atMs: number;
  readonly context: Context;
  hasReceipt: boolean;
}

/** A ring node leaves without any copy, and ring/moves.ts has checked the receipts for each. */
const RING_NODE = { atMs: Infinity, hasReceipt: true };

export class Leaves {
  readonly #world: WorldView;
  readonly #byMark = new Map<string, Frozen>();
  /** The nodes that are frozen, or have left and not been started again. */
  readonly #byNode = new Map<string, Frozen>();
  readonly #left = new Set<string>();

  constructor(world: WorldView) {
    this.#world = world;
  }

  /** Call this each time a node starts. */
  watch(node: string, replica: Replica): void {
    this.#left.delete(node);
    this.#byNode.delete(node);
    intercept(replica, "step", (step) => {
      const outputs = step();
      const mark = replica.copy.freeze.mark;
      if (mark === undefined) this.#byNode.delete(node);
      else this.#checkFrozen(node, mark, replica.store.context);
      if (mark !== undefined && outputs.some((output) => "message" in output && receiptsIn(output.message).length > 0))
        this.#world.fail("receipt-while-leaving", `${node} issues a receipt although it is leaving`);
      return outputs;
    });
  }

  onSend(holder: string, message: Message): void {
    for (const mark of receiptsIn(message)) {
      const frozen = this.#byMark.get(mark)!;
      frozen.hasReceipt = true;
      const { node, atMs, context } = frozen;
      if (this.#world.disks.get(holder)!.knewAllUntilNow(withoutLost(this.#world, "receipt-unfounded", context, atMs))) continue;
      this.#world.fail("receipt-unfounded", `${holder} sends a receipt for the data of ${node}, and does not hold all of it durably`);
    }
  }

  /** `isForGood` is true if the node's disk is gone from now on. */
  onLeft(node: string, isForGood: boolean): void {
    const world = this.#world;
    const disk = world.disks.get(node)!;
    const { atMs, hasReceipt } = this.#byNode.get(node) ?? RING_NODE;
    this.#left.add(node);
    if (disk.hasCopies) world.fail("left-with-copies", `${node} has left, and still has a copy of a partition`);
    const hasExcused = this.#checkLeft(node, atMs);
    if (!hasReceipt) world.fail("left-without-receipt", `${node} has left, and no receipt for this freeze was ever sent`);
    world.coverage.count(isForGood ? "leave-for-good" : "leave-and-return");
    disk.isRetired = isForGood;
    if (!hasExcused || !isForGood) return;
    disk.retire();
    world.recomputeFates();
  }

  #checkFrozen(node: string, mark: string, context: Context): void {
    const frozen = this.#byNode.get(node);
    if (frozen === undefined) {
      if ([...this.#byNode.keys()].some((other) => !this.#left.has(other))) this.#world.coverage.count("leave-simultaneous");
      const begun = { node, atMs: this.#world.events.nowMs, context: context.clone(), hasReceipt: false };
      this.#byNode.set(node, begun);
      this.#byMark.set(mark, begun);
    } else if (!frozen.context.covers(context)) this.#world.fail("changed-while-frozen", `${node} accepted a write after its freeze`);
  }

  /** Returns whether it has excused a write. */
  #checkLeft(node: string, frozenMs: number): boolean {
    const { disks, ledger, losses, shares } = this.#world;
    const remaining = [...disks].flatMap(([name, disk]) => (this.#left.has(name) ? [] : disk));
    const judged = ledger.records.filter(({ key }) => shares.judges("lost-by-leave", losses.excuseFor(key, frozenMs)));
    for (const record of judged) {
      const before = fateOf(record, [...remaining, disks.get(node)!]);
      const after = fateOf(record, remaining);
      if (before === after) continue;
      const what = `${ledger.label(record.dot)} of ${record.key} was ${before}, and is ${after} now that ${node} has left`;
      this.#world.fail(after === "live" ? "revived-by-leave" : "lost-by-leave", what);
    }
    return judged.length < ledger.records.length;
  }
}

/** The dots that a check must judge: all but those of the keys that a disk has lost since that time. */
export function withoutLost({ ledger, losses, shares }: WorldView, check: string, dots: Context, sinceMs: number): Context {
  const excused = ledger.records.filter(({ dot, key }) => dots.has(dot) && !shares.judges(check, losses.excuseFor(key, sinceMs)));
  return dots.minus(Context.of(excused.map(({ dot }) => dot)));
}

function receiptsIn({ extras }: Message): readonly string[] {
  return extras?.receipts ?? [];
}
