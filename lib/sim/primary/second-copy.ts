/**
 * Checks each reply of a primary that claims a second copy, under any faults. One other node must hold all that this reply and the earlier
 * ones have shown, and must have held it before it accepted a later claim. Otherwise the next primary could miss it.
 */
import type { LeaderState } from "../../cluster/primary/leader-state.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import { Context } from "../../core/data/context.ts";
import type { Dot } from "../../core/data/dot.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { intercept } from "../intercept.ts";

/** A confirmation from before the loss of a disk may be on its way for this long. */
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

export class SecondCopies {
  readonly #world: World;
  readonly #machines: readonly Machine[];
  readonly #shown = new WeakMap<LeaderState, Context>();
  /** What each machine had seen when it accepted a term, in the order of the terms. */
  readonly #accepted = new Map<Machine, { readonly term: number; readonly seen: Context }[]>();

  constructor(world: World, machines: readonly Machine[]) {
    this.#world = world;
    this.#machines = machines;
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
      const mayBeLost = this.#world.lastLossMs > beganMs - IN_FLIGHT_MS || this.#machines.some(({ disk }) => disk.damage.happened);
      if (!hasSecondCopy || leader.isAlone || mayBeLost) return;
      this.#world.coverage.count("second-copy-checked");
      if (!this.#machines.some((other) => other !== primary && this.#held(other, leader.claim.term, shown)))
        this.#world.fail("no-second-copy", `${primary.name} replies under term ${leader.claim.term} with what no follower holds`);
    };
  }

  #held(machine: Machine, term: number, shown: Context): boolean {
    const later = this.#accepted.get(machine)?.find((accepted) => accepted.term > term);
    return later === undefined ? machine.disk.knewAllUntilNow(shown) : later.seen.covers(shown);
  }
}
