/**
 * Checks the promise of voters after every step of every node, under any faults.
 *
 *   two-primaries       at most one node may answer
 *   acknowledged-lost   that node holds every write that a client was told of, or has read
 *   no-service          some node serves within SERVICE_MS while a majority that counts is healthy and connected
 *   voter-missing       when the faults have ended, every voter counts, is intact, is up to date and is ready
 *
 * A cluster that is converted gets the promise once all its nodes have stored the list.
 */
import type { Replica } from "../../cluster/replica/replica.ts";
import { Context } from "../../core/data/context.ts";
import type { Dot } from "../../core/data/dot.ts";
import { epochOf, type VoterStatus } from "../../core/interface/voters.ts";
import type { Store } from "../../core/store/store.ts";
import type { Machine } from "../world/machine.ts";
import type { Network } from "../world/network.ts";
import type { World } from "../world/world.ts";
import { refuseSiblings } from "./full-keys.ts";
import { intercept } from "../intercept.ts";

/** Long enough for a primary that cannot get confirmations to resign, and for several failed candidates. */
const SERVICE_MS = 20_000;
/** On slow disks, those take this many syncs. */
const SERVICE_SYNCS = 20;
const CHECK_EVERY_MS = 250;

export class VoterChecks {
  readonly #world: World;
  readonly #network: Network;
  readonly #machines: readonly Machine[];
  /** The writes that clients were told of, or have read. */
  readonly #shown = new Context();
  /** Also those from before a conversion. They may be missing for a while, but are never discarded. */
  readonly #everShown = new Context();
  #isPromised: boolean;
  /** For each healthy majority: since when nobody has served. */
  #unserved = new Map<string, number>();

  constructor(world: World, network: Network, machines: readonly Machine[]) {
    this.#world = world;
    this.#network = network;
    this.#machines = machines;
    this.#isPromised = world.plan.primary!.voters![0]!.fromMs === 0;
    world.mayLoseData = (node) => this.#mayLoseData(node);
    world.mayDiscard = (dot) => world.ledger.find(dot)?.isInHistory === true && !this.#everShown.has(dot);
    this.#checkService();
    world.events.at(world.plan.endMs + SERVICE_MS, () => this.#freeNeededSpace());
  }

  /** Without a majority that counts, a voter that counts must fetch the others' data. If its disk is full, the operator has to free space. */
  #freeNeededSpace(): void {
    const counting = this.#machines.filter((machine) => this.#counts(machine));
    const hasPrimary = this.#machines.some(({ running }) => running?.node.primary!.status().role === "primary");
    if (hasPrimary || 2 * counting.length > this.#world.plan.primary!.voters!.at(-1)!.names.length) return;
    for (const { disk } of counting) if (disk.isOverSize) disk.undoRowsMax = Infinity;
  }

  watch(replica: Replica): void {
    if (this.#world.plan.primary!.limits?.hasFullKeys === true) refuseSiblings(this.#world, replica.store);
    intercept(replica, "step", (step, _input, now) => {
      const outputs = step();
      if (this.#isPromised && replica.primary!.isSure(now.monotonicMs)) this.#checkPrimary(replica);
      return outputs;
    });
  }

  onReply(dots: readonly Dot[]): void {
    for (const dot of dots) this.#everShown.add(dot);
    if (!this.#world.shares.judges("acknowledged-lost", this.#isPromised ? undefined : "history-pending")) return;
    for (const dot of dots) this.#shown.add(dot);
  }

  onListChanged(): void {
    const { coverage, plan } = this.#world;
    const terms = new Set(this.#machines.map(({ voterRecord }) => voterRecord?.list.term ?? 0));
    if (terms.has(0)) return;
    if (!this.#isPromised) coverage.count("converted");
    if (terms.size > 1 && plan.primary!.voters!.length > 1) coverage.count("voters-replaced");
    this.#isPromised = true;
  }

  /** Once the faults are over, the last list is in effect with one history, and all its voters count. */
  checkSettled(): void {
    for (const { name, running } of this.#machines) {
      const { members, pending, hasOneHistory } = running!.node.primary!.status().voters!;
      if (!hasOneHistory) this.#world.fail("voter-missing", `${name} keeps no history`);
      const whyUnfit = running!.readiness.completeness.causesOf("ready", "no")[0] ?? whyTorn(running!.node.replica.store);
      if (whyUnfit !== undefined) this.#world.fail("voter-missing", `${name}: ${whyUnfit}`);
      const isFit = ({ state, behind, isFull }: VoterStatus): boolean => state === "counts" && behind === undefined && isFull !== true;
      // Of two machines under one name, one never counts. The other nodes must see the one that does.
      const spare = this.#isReplaced(running!.node.replica.self.name) ? running!.node.replica.self.name : undefined;
      const late = members.find((voter) => !isFit(voter) && voter.name !== spare);
      if (pending !== undefined || late !== undefined)
        this.#world.fail("voter-missing", `at ${name}: ${pending?.why ?? JSON.stringify(late)}`);
    }
    if (this.#machines.some(({ name, voterRecord }) => (voterRecord?.admittedAs ?? name) !== name))
      this.#world.coverage.count("machine-replaced");
  }

  #checkPrimary(replica: Replica): void {
    const { trueMs } = this.#world.events;
    const sure = this.#machines.filter(({ isRunning, running }) => isRunning && running!.node.replica.primary!.isSure(trueMs));
    if (sure.length > 1) this.#world.fail("two-primaries", `${sure.map(({ name }) => name).join(" and ")} may both answer`);
    if (!replica.store.context.covers(this.#shown))
      this.#world.fail("acknowledged-lost", `${replica.self.name} may answer without a write that a client knows of`);
  }

  #checkService(): void {
    const { events, coverage, shares } = this.#world;
    events.after(CHECK_EVERY_MS, () => this.#checkService());
    const running = this.#machines.filter(({ isAwake }) => isAwake).map((machine) => machine.running!.node);
    if (running.some(({ primary }) => primary!.whyCutOff !== undefined)) coverage.count("cut-off");
    const isServed = running.some(
      ({ primary, replica }) => primary!.route === "here" && replica.primary!.election.serving!.commitPosition >= 0,
    );
    const majorities = this.#healthyMajorities();
    if (majorities.length > 0) shares.judges("no-service", undefined);
    if (isServed && majorities.length === 1) coverage.count("majority-served");
    this.#unserved = new Map(majorities.map((names) => [names, (isServed ? undefined : this.#unserved.get(names)) ?? events.nowMs]));
    const limitMs = SERVICE_MS + SERVICE_SYNCS * (this.#world.plan.primary!.limits?.syncMs ?? 0);
    for (const [names, sinceMs] of this.#unserved)
      if (events.nowMs - sinceMs >= limitMs) this.#world.fail("no-service", `${names} have been able to talk for ${limitMs} ms`);
  }

  #healthyMajorities(): string[] {
    const able = this.#machines.filter((machine) => machine.isHealthy && this.#counts(machine));
    const size = ((able[0]?.voterRecord!.list.seats.length ?? 0) >> 1) + 1;
    const talks = (one: Machine, other: Machine): boolean =>
      this.#network.isSound(one.name, other.name) && this.#network.isSound(other.name, one.name);
    let groups: Machine[][] = [[]];
    for (const machine of able)
      groups = [...groups, ...groups.filter((group) => group.every((other) => talks(machine, other))).map((group) => [...group, machine])];
    return groups.filter(({ length }) => length === size).map((group) => group.map(({ name }) => name).join(" "));
  }

  /** Its disk is sound, and no disk has a newer list or a newer epoch for its name. */
  #counts({ voterRecord, disk, isInDoubt }: Machine): boolean {
    if (voterRecord?.admittedAs === undefined || isInDoubt || disk.damaged || disk.damage.size > 0) return false;
    const { list, admittedAs } = voterRecord;
    return this.#machines.every(({ voterRecord: other }) => {
      if (other === undefined || other.list.term !== list.term) return (other?.list.term ?? 0) < list.term;
      return epochOf(other.list, admittedAs)! <= epochOf(list, admittedAs)!;
    });
  }

  /** A majority must keep its data. A machine that has been replaced counts as a lost disk. */
  #mayLoseData(node: string): boolean {
    const { names, fromMs } = this.#world.plan.primary!.voters!.at(-1)!;
    // A change of the list admits every voter anew, so disks are lost only after the last change.
    const hasLastList = ({ voterRecord }: Machine): boolean =>
      fromMs === 0 || (voterRecord?.list.hasOneHistory === true && voterRecord.list.seats.length === names.length);
    const isIntact = (machine: Machine): boolean =>
      names.includes(machine.name) && hasLastList(machine) && !this.#isReplaced(machine.name) && this.#counts(machine);
    return 2 * this.#machines.filter((machine) => machine.name !== node && isIntact(machine)).length > names.length;
  }

  #isReplaced(name: string): boolean {
    return this.#world.plan.nodes.some(({ replaces }) => replaces === name);
  }
}

function whyTorn({ history }: Store): string | undefined {
  if (history?.point === undefined) return "it has no point";
  if (history.isTorn) return "it is torn";
  return history.doubt === undefined ? undefined : "it is in doubt";
}
