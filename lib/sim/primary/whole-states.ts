/**
 * Knows the states that the primaries have had between two writes. A follower in any other state is in the middle of a catch-up, which is
 * the worst moment to kill it or its primary.
 *
 *   late-merge   no message changes the data of a primary
 *   torn-state   a primary begins with a state that an earlier one has had
 *   no-point     a voter that counts has a point
 *   torn-backup  while a node allows a backup, its disk has one of those states, or the undo rows that lead back to one
 *   undo-failed  a torn candidate returns to its point, unless a disk is damaged
 */
import type { Replica } from "../../cluster/replica/replica.ts";
import { ByteReader } from "../../core/data/bytes.ts";
import { POINT } from "../../core/data/layout.ts";
import { readPoint } from "../../core/wire/point.ts";
import type { Prng } from "../prng.ts";
import type { Faults } from "../world/faults.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { intercept } from "../intercept.ts";

/** The last kill leaves this much time for the clients to see its effect. */
const QUIET_END_MS = 5_000;

export class WholeStates {
  /** The history begins with a merge of the voters, so the checks begin when a majority of them counts in it. */
  isFounded = false;
  readonly #world: World;
  readonly #machines: ReadonlyMap<string, Machine>;
  readonly #faults: Faults;
  readonly #prng: Prng;
  readonly #states = new Set<string>();
  #nextKillMs = 3_000;

  constructor(world: World, machines: ReadonlyMap<string, Machine>, faults: Faults) {
    this.#world = world;
    this.#machines = machines;
    this.#faults = faults;
    this.#prng = world.prng.fork("catch-ups");
  }

  watch(replica: Replica): void {
    const { election } = replica.primary!;
    intercept(replica, "step", (step, input, now) => {
      const before = election.serving;
      const held = before !== undefined && input.type === "message" ? stateOf(replica) : undefined;
      const isUndoing = election.role(now.monotonicMs) === "candidate" && replica.store.history?.isTorn === true;
      const needsRoom = replica.primary!.oneHistory?.room.needsRoom === true;
      const outputs = step();
      this.#checkVoter(replica);
      if (needsRoom && replica.store.history!.point === undefined) this.#world.coverage.count("released");
      if (isUndoing && !replica.store.history!.isTorn) this.#checkUndone(replica);
      if (replica.unfinishedWrite !== undefined || (before ?? election.serving) === undefined) return outputs;
      if (election.serving !== undefined && election.serving !== before) this.#checkTakeover(replica);
      else if (this.isFounded && held !== undefined && held !== stateOf(replica))
        this.#world.fail("late-merge", `a message changes the data of the primary ${replica.self.name}`);
      this.#states.add(stateOf(replica));
      return outputs;
    });
    intercept(replica, "endBatch", (endBatch) => {
      this.#checkBackup(replica);
      this.#killIfTorn(replica);
      return endBatch();
    });
  }

  onAdmitted(): void {
    const counting = [...this.#machines.values()].filter(({ voterRecord: one }) => one?.admittedAs !== undefined && one.list.hasOneHistory);
    const { voters, olderUntilMs } = this.#world.plan.primary!;
    this.isFounded ||= 2 * counting.length > voters![0]!.names.length;
    if (this.isFounded && olderUntilMs !== undefined) this.#world.coverage.count("upgraded");
  }

  /** The election learns of a loss with its next decision. */
  #checkVoter({ self, store, primary }: Replica): void {
    const { counts = false, losses } = primary!.election.voters ?? {};
    if (counts && losses === store.losses && store.history?.isLeading === false && store.history.point === undefined)
      this.#world.fail("no-point", `${self.name} counts without a point`);
  }

  /** A restore returns to the stored point. `undo-failed` checks the way there. */
  #checkBackup(replica: Replica): void {
    const machine = [...this.#machines.values()].find(({ running }) => running?.node.replica === replica);
    if (!this.isFounded || machine === undefined || replica.store.history === undefined) return;
    const { completeness } = machine.running!.readiness;
    const row = machine.disk.get(POINT);
    if (row !== undefined && this.#states.has(readPoint(new ByteReader(row)).digest)) return;
    if (completeness.causesOf("backup", "refused").length + completeness.causesOf("backup", "warns").length > 0)
      return this.#world.coverage.count("backup-refused");
    this.#world.fail("torn-backup", `${replica.self.name} allows a backup of a state that no primary has had`);
  }

  #checkUndone({ self, store }: Replica): void {
    if (store.history!.point !== undefined) this.#world.coverage.count("undone");
    else if (!this.#world.hasDamage) this.#world.fail("undo-failed", `${self.name} cannot return to its point`);
  }

  #checkTakeover(replica: Replica): void {
    if (!this.isFounded || this.#states.has(stateOf(replica))) return;
    this.#world.fail("torn-state", `${replica.self.name} begins with a state that no primary has had`);
  }

  #killIfTorn(replica: Replica): void {
    const { events, plan, coverage } = this.#world;
    const primary = this.#machines.get(replica.primary!.election.followed?.member.name ?? "");
    const isDue = events.nowMs >= this.#nextKillMs && events.nowMs < plan.endMs - QUIET_END_MS && !plan.primary!.hasSingleFailures;
    if (!isDue || primary === undefined || this.#states.has(stateOf(replica))) return;
    const follower = [...this.#machines.values()].find(({ running }) => running?.node.replica === replica)!;
    const victims = this.#prng.pick([[follower], [primary], [primary], [follower, primary]]);
    this.#nextKillMs = events.nowMs + this.#prng.between(1_000, 10_000);
    coverage.count("killed-in-catch-up");
    for (const victim of victims) events.after(this.#prng.between(0, 3), () => this.#kill(victim));
  }

  #kill(machine: Machine): void {
    const downMs = this.#prng.skewed(1, 4_000);
    this.#faults.dropFramesOf(machine);
    this.#faults.perform({ kind: "restart", atMs: this.#world.events.nowMs, node: machine.name, downMs, disk: "kept" });
  }
}

function stateOf({ store }: Replica): string {
  const { dotRoot, context } = store.summary();
  return dotRoot + context;
}
