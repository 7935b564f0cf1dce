/**
 * Checks the rules by which a ring moves its copies. The evidence comes from the disks and the wire, not from the nodes' own bookkeeping.
 *
 *   founded    no node founds a ring while one of its configured peers has had one all along
 *   created    a new copy starts on an empty prefix
 *   ready      a filled copy holds everything that some complete copy held when the filling began
 *   frozen     a closed copy takes nothing in
 *   receipt    when a receipt is sent, the sender's disk knows every write of the frozen copy
 *   dropped    each holder has sent a receipt for this freeze, under the source's table
 *   assigned   a node loses its assignments only if it left, was forgotten, or lost its identity
 *
 * `ready` and `receipt` excuse the keys that a disk has lost meanwhile.
 */
import type { Replica } from "../../cluster/replica/replica.ts";
import type { RingCopy } from "../../cluster/ring/copies.ts";
import type { Ring } from "../../cluster/ring/ring.ts";
import type { Context } from "../../core/data/context.ts";
import type { Partition } from "../../core/data/placement.ts";
import { TABLE } from "../../core/partitions/partition-rows.ts";
import type { Message } from "../../core/wire/message.ts";
import { withoutLost, type WorldView } from "../checks/leaves.ts";
import type { Plan } from "../plan.ts";
import { machineAt } from "../world/address-aliases.ts";
import { intercept } from "../intercept.ts";
import { allPartitions } from "../../core/partitions/slots.ts";

interface Frozen {
  readonly node: string;
  readonly partition: Partition;
  readonly mark: string;
  readonly atMs: number;
  readonly context: Context;
  /** The id of each sender, followed by the hash of its table. */
  readonly receipts: Set<string>;
}

interface Filling {
  readonly partition: Partition;
  readonly sinceMs: number;
  /** What each possible source held when the filling began, or when that source became complete. */
  readonly sources: Context[];
}

export class MoveChecks {
  /** The ids that may lose their assignments. */
  readonly mayGo = new Set<string>();
  /** Each node's last new id. */
  readonly #renewed = new Map<string, string>();
  /** The numbers of copies that the operator has asked for. */
  readonly askedCopies = new Set<number>();
  /** When a node was last told that each partition is lost. That excuses only the copies that were being filled at that time. */
  readonly declaredLostMs = new Map<Partition, number>();
  readonly #world: WorldView & { readonly plan: Plan };
  readonly #byMark = new Map<string, Frozen>();
  /** By node and partition. */
  readonly #filling = new Map<string, Filling>();
  /** By node and partition: what a copy held when it became complete. */
  readonly #completed = new Map<string, Context>();

  constructor(world: WorldView & { readonly plan: Plan }) {
    this.#world = world;
  }

  /** Call this each time a node starts. */
  watch(node: string, replica: Replica, ring: Ring): void {
    const { stores } = ring;
    const frozen = new Map<Partition, Frozen>();
    const startedMs = this.#world.events.nowMs;
    const { peers } = this.#world.plan.nodes.find(({ name }) => name === node)!;
    const established = peers.map(machineAt).find((peer) => peer !== node && this.#world.disks.get(peer)?.get(TABLE) !== undefined);
    for (const { partition, store } of ring.copies) {
      if (stores.stateOf(partition) === "filling") this.#beginFilling(node, partition);
      // A restored folder can bring back a copy that was dropped before the filling began.
      else this.#addSource(node, partition, store.context);
    }
    if (stores.isDropping) this.#world.coverage.count("restart-dropping");
    // A crash may keep a table with the new id, but not the id. No node has it then.
    const renewed = this.#renewed.get(node);
    if (renewed !== undefined && renewed !== replica.self.id) this.mayGo.add(renewed);
    intercept(stores, "create", (create, partition, state) => {
      const store = create();
      if (this.#world.disks.get(node)!.rowsOf(partition).length > 0)
        this.#fail("reopened-half-dropped", node, partition, "its old rows remain");
      if (state === "filling") this.#beginFilling(node, partition);
      else this.#onFounded(node, partition, store.context, established, startedMs);
      return store;
    });
    intercept(stores, "setState", (setState, partition, state) => {
      const before = stores.stateOf(partition);
      setState();
      if (before === "filling" && state !== "filling") this.#checkFilled(node, partition, stores.get(partition)!.context);
      if (before !== "filling" && state === "filling") this.#beginFilling(node, partition);
      if (before !== state) this.#world.coverage.count(before === "closed" && state === "ready" ? "reassigned" : COUNTED[state]);
    });
    intercept(stores, "drop", (drop, partition) => {
      this.#checkDrop(node, ring, partition, frozen.get(partition));
      drop();
    });
    intercept(replica, "step", (step, input) => {
      if (input.type === "set-copies") this.askedCopies.add(input.copies);
      if (input.type === "declare-lost") for (const lost of input.partitions) this.declaredLostMs.set(lost, this.#world.events.nowMs);
      const formerId = replica.self.id;
      const outputs = step();
      // A late ping of a node's earlier process looks like one of a twin, so it may renew its id without a copied folder.
      if (replica.self.id !== formerId) this.#onRenewed(node, formerId, replica.self.id);
      for (const copy of ring.copies) this.#checkFrozen(node, copy, frozen);
      const absent = ring.table?.removed.find((id) => !this.mayGo.has(id));
      if (absent !== undefined) this.#world.fail("unassigned-for-absence", `${node} has removed a node that has not left`);
      return outputs;
    });
  }

  #onRenewed(node: string, formerId: string, id: string): void {
    this.mayGo.add(formerId);
    this.#renewed.set(node, id);
  }

  onSend(holder: string, { extras }: Message): void {
    for (const mark of extras?.ring?.receipts ?? []) {
      const { node, partition, atMs, context, receipts } = this.#byMark.get(mark)!;
      receipts.add(`${extras!.id}${extras!.ring!.layout?.hash}`);
      if (this.#world.disks.get(holder)!.knewAllUntilNow(withoutLost(this.#world, "receipt-unfounded", context, atMs))) continue;
      this.#fail("receipt-unfounded", holder, partition, `it sends a receipt for the copy of ${node}, and does not hold all of it durably`);
    }
  }

  #onFounded(node: string, partition: Partition, context: Context, established: string | undefined, startedMs: number): void {
    if (established !== undefined && this.#mustJoin(node, established, startedMs))
      this.#fail("founded-twice", node, partition, `${established} already has a ring`);
    this.#world.coverage.count("founded");
    this.#addSource(node, partition, context);
  }

  /** A node cannot join a peer that has lost its table meanwhile, or if either of them has left or was forgotten. */
  #mustJoin(node: string, peer: string, startedMs: number): boolean {
    const { plan, losses, shares, ids } = this.#world;
    if ([node, peer].some((name) => this.mayGo.has([...ids.get(name)!].at(-1)!))) return false;
    const lost = allPartitions(plan.ring!.partitions).map((partition) => losses.excuseForCopy(partition, startedMs + 1));
    return shares.judges("founded-twice", lost.find(Boolean));
  }

  #beginFilling(node: string, partition: Partition): void {
    this.#completed.delete(`${node} ${partition}`);
    // A copy that was filled a moment ago may not be durable yet.
    const sources = [...this.#world.disks].flatMap(([name, disk]) =>
      name !== node && disk.isComplete(partition) ? disk.contextOf(partition) : (this.#completed.get(`${name} ${partition}`) ?? []),
    );
    this.#filling.set(`${node} ${partition}`, { partition, sinceMs: this.#world.events.nowMs, sources });
  }

  #addSource(node: string, partition: Partition, context: Context): void {
    const snapshot = context.clone();
    for (const filling of this.#filling.values()) if (filling.partition === partition) filling.sources.push(snapshot);
    this.#completed.set(`${node} ${partition}`, snapshot);
  }

  #checkFilled(node: string, partition: Partition, context: Context): void {
    const { sinceMs, sources } = this.#filling.get(`${node} ${partition}`)!;
    this.#filling.delete(`${node} ${partition}`);
    const isDeclaredLost = (this.declaredLostMs.get(partition) ?? -Infinity) >= sinceMs;
    const covers = (source: Context): boolean => context.covers(withoutLost(this.#world, "ready-too-soon", source, sinceMs));
    if (!isDeclaredLost && !sources.some(covers))
      this.#fail("ready-too-soon", node, partition, "it counts as complete, and lacks writes of every complete copy");
    this.#addSource(node, partition, context);
  }

  #checkFrozen(node: string, { partition, freeze: { mark }, store: { context } }: RingCopy, all: Map<Partition, Frozen>): void {
    const frozen = all.get(partition);
    if (mark === undefined) all.delete(partition);
    else if (frozen?.mark !== mark) {
      if (frozen !== undefined) this.#world.coverage.count("mark-voided");
      const begun = { node, partition, mark, atMs: this.#world.events.nowMs, context: context.clone(), receipts: new Set<string>() };
      all.set(partition, begun);
      this.#byMark.set(mark, begun);
    } else if (!frozen.context.covers(context)) this.#fail("changed-while-frozen", node, partition, "it took in a write after it closed");
  }

  #checkDrop(node: string, { stores, table }: Ring, partition: Partition, frozen: Frozen | undefined): void {
    const world = this.#world;
    const isFilling = stores.stateOf(partition) === "filling";
    this.#filling.delete(`${node} ${partition}`);
    this.#completed.delete(`${node} ${partition}`);
    if (isFilling && stores.get(partition)!.context.isEmpty) return;
    world.coverage.count(isFilling ? "dropped-unfilled" : "dropped-copy");
    const missing = table!.holders[partition]!.filter((id) => frozen?.receipts.has(id + table!.hash) !== true);
    if (missing.length > 0)
      this.#fail("dropped-without-receipts", node, partition, `${missing.length} holders have sent none for this table`);
    // No protocol can help a holder that loses its disk after its receipt.
    world.disks.get(node)!.onDropped(partition, () => {
      if (world.losses.excuseForCopy(partition, frozen?.atMs ?? Infinity) !== undefined) world.recomputeFates();
    });
  }

  #fail(check: string, node: string, partition: Partition, detail: string): void {
    this.#world.fail(check, `partition ${partition} at ${node}: ${detail}`);
  }
}

const COUNTED = { filling: "demoted", ready: "filled", closed: "closed" } as const;
