/**
 * Knows the states that the primaries have had between two writes. A follower in any other state is in the middle of a catch-up, which is
 * the worst moment to kill it or its primary.
 *
 *   late-merge   no message changes the data of a primary
 *   torn-state   a primary begins with a state that an earlier one has had, unless a majority of the disks counts as lost
 *   no-point     a voter that counts has a point
 *   torn-backup  while a node allows a backup, its disk has one of those states, or the undo rows that lead back to one
 *   undo-failed  a torn candidate returns to its point, unless its disk was damaged since it left that point
 */
import type { Replica } from "../../cluster/replica/replica.ts";
import { ByteReader } from "../../core/data/bytes.ts";
import { POINT } from "../../core/data/layout.ts";
import { readPoint } from "../../core/wire/point.ts";
import type { Excuse } from "../excuses.ts";
import type { PlannedNode } from "../plan.ts";
import type { Prng } from "../prng.ts";
import { machineAt } from "../world/address-aliases.ts";
import type { Faults } from "../world/faults.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { intercept } from "../intercept.ts";

/** The last kill leaves this much time for the clients to see its effect. */
const QUIET_END_MS = 5_000;

export class WholeStates {
  /** The history begins with a merge of the voters. That is over when a majority of them counts in it. */
  isFounded = false;
  /** How often a merge after the loss of a majority has made a state that no primary had had. */
  lateMerges = 0;
  readonly #world: World;
  readonly #machines: ReadonlyMap<string, Machine>;
  readonly #faults: Faults;
  readonly #prng: Prng;
  readonly #states = new Set<string>();
  /** The machines whose disks have been damaged since their copies were last intact. */
  readonly #damaged = new Set<Machine>();
  /** The machines that have asked to be released for lack of space, since they were last admitted. */
  readonly #full = new Set<string>();
  #nextKillMs = 3_000;

  constructor(world: World, machines: ReadonlyMap<string, Machine>, faults: Faults) {
    this.#world = world;
    this.#machines = machines;
    this.#faults = faults;
    this.#prng = world.prng.fork("catch-ups");
  }

  /** A new cluster has its guarantees from the start. */
  get excuse(): Excuse | undefined {
    const isNew = this.#world.plan.primary!.voters![0]!.fromMs === 0;
    return isNew || this.isFounded ? undefined : "history-pending";
  }

  watch(replica: Replica): void {
    const { election } = replica.primary!;
    const machine = this.#machines.get(machineAt(replica.self.address))!;
    intercept(replica, "step", (step, input, now) => {
      const before = election.serving;
      const held = before !== undefined && input.type === "message" ? stateOf(replica) : undefined;
      const isUndoing = election.role(now.monotonicMs) === "candidate" && replica.store.history?.isTorn === true;
      const needsRoom = replica.primary!.oneHistory?.room.needsRoom === true;
      if (machine.disk.damage.size > 0) this.#damaged.add(machine);
      else if (replica.store.history?.isTorn === false) this.#damaged.delete(machine);
      if (needsRoom) this.#full.add(machine.name);
      const outputs = step();
      this.#checkVoter(replica);
      if (needsRoom && replica.store.history!.point === undefined) this.#world.coverage.count("released");
      if (isUndoing && !replica.store.history!.isTorn) this.#checkUndone(replica, machine);
      if (replica.unfinishedWrite !== undefined || (before ?? election.serving) === undefined) return outputs;
      if (election.serving !== undefined && election.serving !== before) this.#checkTakeover(replica);
      else if (held !== undefined && this.#world.shares.judges("late-merge", this.excuse) && held !== stateOf(replica))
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

  onAdmitted(name: string): void {
    this.#full.delete(name);
    const counting = [...this.#machines.values()].filter(({ voterRecord: one }) => one?.admittedAs !== undefined && one.list.hasOneHistory);
    const { voters } = this.#world.plan.primary!;
    this.isFounded ||= 2 * counting.length > voters![0]!.names.length;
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
    if (machine === undefined || replica.store.history === undefined || !this.#world.shares.judges("torn-backup", this.excuse)) return;
    const { completeness } = machine.running!.readiness;
    const row = machine.disk.get(POINT);
    if (row !== undefined && this.#states.has(readPoint(new ByteReader(row)).digest)) return;
    if (completeness.causesOf("backup", "refused").length + completeness.causesOf("backup", "warns").length > 0)
      return this.#world.coverage.count("backup-refused");
    this.#world.fail("torn-backup", `${replica.self.name} allows a backup of a state that no primary has had`);
  }

  #checkUndone({ self, store }: Replica, machine: Machine): void {
    const isJudged = this.#world.shares.judges("undo-failed", this.#damaged.has(machine) ? "voter-damaged" : undefined);
    if (store.history!.point !== undefined) this.#world.coverage.count("undone");
    else if (isJudged) this.#world.fail("undo-failed", `${self.name} cannot return to its point`);
  }

  #checkTakeover(replica: Replica): void {
    const excuse = this.excuse ?? (replica.primary!.election.hasMerged && this.#hasLostMajority ? "majority-lost" : undefined);
    const isJudged = this.#world.shares.judges("torn-state", excuse);
    // The first primary begins with no data.
    if (this.#states.size === 0 || this.#states.has(stateOf(replica))) return;
    if (isJudged) this.#world.fail("torn-state", `${replica.self.name} begins with a state that no primary has had`);
    if (excuse === "majority-lost") this.lateMerges++;
  }

  /**
   * The planned faults leave a majority intact, but a primary may release a full follower at any time. Say that it releases n2 while the
   * old n1 counts, and then begins to admit the empty machine that replaces n1. Only n3 counts, so the next election merges all copies.
   */
  get #hasLostMajority(): boolean {
    const { nodes, primary } = this.#world.plan;
    const { names } = primary!.voters!.at(-1)!;
    const isLost = ({ name }: PlannedNode): boolean => this.#full.has(name) || this.#machines.get(name)!.disk.get(POINT) === undefined;
    const started = nodes.filter(({ startMs = 0 }) => startMs <= this.#world.events.nowMs);
    const lost = started.filter(isLost).map(({ name, replaces }) => replaces ?? name);
    return this.isFounded && 2 * names.filter((name) => lost.includes(name)).length > names.length;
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
