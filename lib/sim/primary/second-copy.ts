/**
 * Checks each reply of a primary that claims a second copy, under any faults. One other node must hold all that this reply and the earlier
 * ones have shown, and must have held it before it accepted a later claim. Otherwise the next primary could miss it.
 */
import type { LeaderState } from "../../cluster/primary/leader-state.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import { Context } from "../../core/data/context.ts";
import type { Dot } from "../../core/data/dot.ts";
import { machineAt } from "../world/address-aliases.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { intercept } from "../intercept.ts";

/** A confirmation may arrive this long after its sender's disk has lost the writes. */
const IN_FLIGHT_MS = 30_000;

/** A peer that has accepted a later claim confirms nothing, although the end of the lease would usually hide that. */
export function watchConfirmations(world: World, replica: Replica): void {
  intercept(replica, "step", (step, input) => {
    const leader = replica.primary?.election.serving;
    if (leader === undefined || input.type !== "message" || input.message.kind !== "push-ack") return step();
    const { commitPosition } = leader;
    const outputs = step();
    if ((input.message.extras?.claim?.term ?? 0) > leader.claim.term && leader.commitPosition > commitPosition)
      world.fail("confirmed-too-late", `${replica.self.name} counts a confirmation from ${input.from}, which has accepted a later claim`);
    return outputs;
  });
}

/** The writes that one machine's disk has held lately. It may have confirmed them just before it lost them. */
class RecentlyHeld {
  /** The context of its last durable batch. */
  last = new Context();
  readonly #losses: { readonly atMs: number; readonly dots: Context }[] = [];

  onDurable(context: Context, atMs: number): void {
    if (!context.covers(this.last)) this.#losses.push({ atMs, dots: this.last.minus(context) });
    this.last = context;
  }

  /** Those of `dots` that the disk has not lost since that time. */
  notLost(dots: Context, sinceMs: number): Context {
    return this.#losses.filter(({ atMs }) => atMs >= sinceMs).reduce((left, loss) => left.minus(loss.dots), dots);
  }
}

export class SecondCopies {
  readonly #world: World;
  readonly #machines: readonly Machine[];
  readonly #shown = new WeakMap<LeaderState, Context>();
  /** What each machine had seen when it accepted a term, in the order of the terms. */
  readonly #accepted = new Map<Machine, { readonly term: number; readonly seen: Context }[]>();
  readonly #recent: ReadonlyMap<string, RecentlyHeld>;

  constructor(world: World, machines: readonly Machine[]) {
    this.#world = world;
    this.#machines = machines;
    this.#recent = new Map(machines.map(({ name }) => [name, new RecentlyHeld()]));
  }

  watch(replica: Replica): void {
    const recent = this.#recent.get(machineAt(replica.self.address))!;
    let writing = replica.store.context.clone();
    recent.onDurable(writing, this.#world.events.nowMs);
    intercept(replica, "endBatch", (endBatch) => {
      writing = replica.store.context.clone();
      return endBatch();
    });
    intercept(replica.primary!, "onDurable", (onDurable) => {
      recent.onDurable(writing, this.#world.events.nowMs);
      onDurable();
    });
  }

  /** Call this when the machine has saved its member list, and with it its term. */
  onSaved(machine: Machine): void {
    const term = machine.remembered?.term ?? 0;
    const seen = machine.store?.context;
    const accepted = this.#accepted.get(machine) ?? [];
    if (seen === undefined || accepted.at(-1)?.term === term) return;
    this.#accepted.set(machine, [...accepted.filter((earlier) => earlier.term < term), { term, seen: seen.clone() }]);
  }

  /** Call this when a request begins on the primary. Returns the check of its reply. */
  begin(primary: Machine): (dots: readonly Dot[]) => void {
    const { node } = primary.running!;
    const { election } = node.replica.primary!;
    const first = election.serving!;
    const { hasSecondCopy } = node.primary!.status();
    const beganMs = this.#world.events.nowMs;
    return (dots) => {
      // A request that outlasts its term is confirmed under the newest one.
      const leader = election.leaderStates.at(-1) ?? first;
      const shown = this.#shown.get(leader) ?? new Context();
      this.#shown.set(leader, shown);
      for (const dot of dots) shown.add(dot);
      if (!hasSecondCopy || leader.isAlone) return;
      this.#world.coverage.count("second-copy-checked");
      this.#world.shares.judges("no-second-copy", undefined);
      // What the primary's disk has lost since an earlier reply, it cannot pass on to the follower that confirms this one.
      const kept = shown.minus(shown.minus(node.replica.store.context));
      if (!this.#machines.some((other) => other !== primary && this.#held(other, leader.claim.term, kept, beganMs - IN_FLIGHT_MS)))
        this.#world.fail("no-second-copy", `${primary.name} replies under term ${leader.claim.term} with what no follower holds`);
    };
  }

  #held(machine: Machine, term: number, shown: Context, sinceMs: number): boolean {
    const recent = this.#recent.get(machine.name)!;
    const owed = recent.notLost(shown, sinceMs);
    const later = this.#accepted.get(machine)?.find((accepted) => accepted.term > term);
    if (later !== undefined) return later.seen.covers(owed);
    // What a disk has lost while its node is down shows only at the next start.
    return machine.disk.damaged ? recent.last.covers(owed) : machine.disk.knewAllUntilNow(owed);
  }
}
