/** Plays a scenario (scenarios/README.md), and checks the promise of voters after every event. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { StopCheck, type StopQuestion } from "../../../lib/cluster/maintenance/stop-check.ts";
import type { Node } from "../../../lib/cluster/node/node.ts";
import { entryAt, HISTORY, POINT } from "../../../lib/core/data/layout.ts";
import type { ConcordError } from "../../../lib/core/errors.ts";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import type { ReplicaEvent } from "../../../lib/core/interface/output.ts";
import { blankRecord } from "../../../lib/core/interface/voters.ts";
import { runConfirmed } from "../../../lib/core/routing/confirmed.ts";
import { doubtRowsFor } from "../../../lib/core/history/history.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import type { Claim } from "../../../lib/core/wire/heartbeat.ts";
import type { Message } from "../../../lib/core/wire/message.ts";
import { drain } from "../../../lib/sim/simulate.ts";
import { createMemoryStorage, type MemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { copyOf, damage, textsOf } from "../../support/stores.ts";
import { ScenarioCluster, type Machine } from "./scenario-cluster.ts";

const FOLDER = "test/cluster/primary/scenarios";
const WAIT_MS_MAX = 20_000;

export const SCENARIOS = readdirSync(FOLDER).flatMap((file) => (file.endsWith(".txt") ? file.slice(0, -4) : []));

export function pathOf(scenario: string): string {
  return join(FOLDER, `${scenario}.txt`);
}

/** `text`: the scenario with what really happened. A violation ends it. */
export function play(scenario: string): ReturnType<typeof playText> {
  return playText(readFileSync(pathOf(scenario), "utf8"));
}

export async function playText(text: string): Promise<{ readonly text: string; readonly violation: string | undefined }> {
  const player = new Player();
  for (const line of text.split("\n")) {
    if (line.startsWith("  ") || player.violation !== undefined) continue;
    player.lines.push(line);
    if (line !== "" && !line.startsWith("#")) await player.run(line);
  }
  return { text: player.lines.join("\n"), violation: player.violation };
}

class Player {
  readonly lines: string[] = [];
  violation: string | undefined;
  readonly #cluster = new ScenarioCluster(this);
  /** The last acknowledged value of each key. */
  readonly #acknowledged = new Map<string, string>();
  /** What was last said of each subject, so that only changes are shown. */
  readonly #said = new Map<string, string>();
  readonly #questions = new Map<Node, StopQuestion>();
  /** The nodes of a second cluster, which the checks leave out. */
  readonly #apart = new Set<string>();
  #backup: MemoryStorage | undefined;
  #isTracing = false;
  #awaited: string | undefined;

  async run(line: string): Promise<void> {
    const [command, ...words] = line.split(/ +/);
    const flags = new Map(
      words.filter((word) => word.startsWith("--")).map((word) => word.slice(2).split("=") as [string, string | undefined]),
    );
    const names = words.filter((word) => !word.startsWith("--"));
    const machines = () => names.map((name) => this.#cluster.machine(name));
    const first = () => this.#cluster.machine(names[0]!);
    switch (command) {
      case "start":
        for (const machine of machines()) await this.#start(machine, flags);
        return;
      case "kill":
        return machines().forEach((machine) => (machine.process = undefined));
      case "wipe":
        return void Object.assign(first(), { process: undefined, storage: createMemoryStorage(), record: undefined, hasRun: false });
      case "back-up":
        return void (this.#backup = await copyOf(first().storage));
      case "restore":
        this.#acknowledged.clear();
        return void Object.assign(first(), { process: undefined, storage: await copyOf(this.#backup!), record: undefined, hasRun: false });
      case "drop-point":
        return first().storage.write([{ key: POINT, value: undefined }]);
      case "damage-history":
        return [HISTORY, POINT].forEach((key) => damage(first().storage, key, 2));
      case "forget-writes":
        return this.#acknowledged.clear();
      case "apart":
        return names.forEach((name) => this.#apart.add(name));
      case "suspend":
        first().record = { ...first().record!, admittedAs: undefined };
        return;
      case "lose-record":
        first().record = blankRecord(first().voters!);
        return;
      case "tear":
        return tear(first(), flags.has("synced"));
      case "damage":
        damage(first().storage, entryAt(names[1]!), 40);
        return void first().process!.node.scrub("scheduled");
      case "disk":
        for (const machine of machines()) {
          machine.isFull = flags.has("full");
          machine.diskMs = Number(flags.get("ms") ?? 1);
          machine.diskValues = flags.has("values") ? Number(flags.get("values")) : undefined;
        }
        return;
      case "behind":
        return this.#checkLag(first(), names[1]!);
      case "counts":
        if (machines().some(({ process }) => !isWhole(process!.node))) this.violation = "no-progress";
        return;
      case "cut":
      case "heal":
        return this.#changeLinks(command, names, flags);
      case "trace":
        this.#isTracing = names[0] === "on";
        return;
      case "wait":
        return names[0] === "until" ? this.#pass(WAIT_MS_MAX, names.slice(1).join(" ")) : this.#pass(1_000 * Number(names[0]));
      case "write":
      case "read":
        return void this.#request(first(), names[1]!, command === "read" ? undefined : (names[2] ?? ""), names.slice(3), flags);
      case "fill":
        return void this.#fill(first(), names[1]!, Number(names[2]));
      case "holds":
        return this.#checkCopy(first(), names.slice(1));
      case "stores":
        if (first().process!.node.replica.store.count !== Number(names[1])) this.violation = "wrong-data";
        return;
      case "refuses":
        if (first().process!.node.primary!.route === "here") this.violation = "begins-requests";
        return;
      case "leave":
        return first().process!.node.operate({ type: "leave", timeoutMs: 3_000 });
      case "may-stop":
        return this.#askMayStop(first(), names[1] === "yes");
      case "hand-over":
        return void first()
          .process!.node.primary!.handOver(names[1])
          .catch((error: Error) => this.#say(error.message));
      case "status":
        return [...this.#cluster.machines.values()].forEach((machine) => this.#say(statusOf(machine)));
      default:
        throw new Error(`unknown command: ${line}`);
    }
  }

  onMessage(from: string, to: string, message: Message): void {
    const text = describe(message);
    const isNews = !message.kind.startsWith("heartbeat") || this.#isNews(`${from} ${to} ${message.kind}`, text!);
    if (this.#isTracing && text !== undefined && isNews) this.#say(`${from} → ${to}  ${text}`);
  }

  onEvent({ address }: Machine, event: ReplicaEvent): void {
    if (event.kind === "primary-changed" && event.primary.isSelf) this.#say(`${address} is the primary of term ${event.primary.term}`);
    if (event.kind === "primary-resigned") this.#say(`${address} resigns: ${event.why}`);
    if (event.kind === "voters-changed")
      this.#say(`${address} stores the voters ${event.names.join()}${event.hasOneHistory ? "" : ", which merge"}`);
    if (event.kind === "writes-discarded") this.#say(`${address} discards ${event.writes} of its writes: ${event.keys.join(", ")}`);
    if (event.kind === "refused" && this.#isNews(`${address} refuses`, event.why)) this.#say(`${address} refuses data: ${event.why}`);
    if (event.kind === "leave-ended") this.#say(`${address} ${event.result === "left" ? "has left" : `stays: ${event.result}`}`);
    if (event.kind === "voter-admitted") this.#say(`${address} counts`);
    if (event.kind === "voter-suspended") this.#say(`${address} no longer counts: ${event.why}`);
  }

  onBrokenInvariant({ address }: Machine, { message }: Error): void {
    this.#say(`${address} stops: ${message}`);
    this.violation = "broken-invariant";
  }

  #start(machine: Machine, flags: ReadonlyMap<string, string | undefined>): Promise<void> {
    machine.voters = flags.get("voters")?.split(",") ?? machine.voters;
    machine.name = flags.get("id") ?? machine.name;
    if (flags.has("failover")) machine.failoverMs = 1_000 * Number(flags.get("failover"));
    if (flags.has("limit")) machine.limits = { pushEntriesMax: Number(flags.get("limit")), stepEntriesMax: Number(flags.get("limit")) };
    machine.clockAheadMs = 1_000 * Number(flags.get("clock") ?? 0);
    return this.#cluster.start(machine);
  }

  #changeLinks(command: string, names: readonly string[], flags: ReadonlyMap<string, string | undefined>): void {
    const sides = names
      .join(" ")
      .split(" | ")
      .map((side) => side.split(" "));
    if (command === "cut") this.#cluster.cuts.push({ sides, refuses: flags.has("refusing"), kinds: flags.get("only") ?? "" });
    else this.#cluster.cuts = this.#cluster.cuts.filter((cut) => names.length > 0 && cut.sides.join("|") !== sides.join("|"));
  }

  #checkCopy({ process }: Machine, expected: readonly string[]): void {
    for (const [key, value] of expected.map((pair) => pair.split("=")))
      if (contentOf(process!.node.replica.store, key!) !== value) this.violation = "wrong-data";
  }

  #checkLag({ address, process }: Machine, follower: string): void {
    const { members, spare } = process!.node.primary!.status().voters!;
    const { state, behind } = members.find(({ name }) => name === follower)!;
    this.#say(`for ${address}, ${follower} ${state} and lacks ${behind} writes, and ${spare} may fail`);
    if (behind === undefined || spare !== 0) this.violation = "wrong-verdict";
  }

  /** The first call asks, and each later one repeats the verdict on that question. */
  #askMayStop({ address, process }: Machine, expected: boolean): void {
    const { node, clock } = process!;
    if (!this.#questions.has(node)) this.#questions.set(node, new StopCheck(node, clock).ask());
    const { reasons } = this.#questions.get(node)!.poll();
    this.#say(`${address} ${reasons.length === 0 ? "may stop" : `waits for ${reasons.map((why) => why.split(" ")[0]).join(", ")}`}`);
    if ((reasons.length === 0) !== expected) this.violation = "wrong-verdict";
  }

  async #fill({ process }: Machine, key: string, count: number): Promise<void> {
    const changes = Array.from({ length: count }, (_, at) => ({ kind: "set", name: Buffer.from(String(at)) }) as const);
    await process!.kv.apply([{ kind: "members", key, collection: { type: "set", changes } }]);
  }

  /** Goes to this node only, and is not forwarded. `others`: more keys that the same transaction sets or deletes. */
  async #request(
    { address, process, record }: Machine,
    key: string,
    value: string | undefined,
    others: readonly string[],
    flags: ReadonlyMap<string, string | undefined>,
  ): Promise<void> {
    const [{ kv }, primary] = [process!, process!.node.primary!];
    const change = key.startsWith("-") ? `the deletion of ${key.slice(1)}` : `${key}=${value}`;
    const what = value === undefined ? `the read of ${key}` : change;
    if (primary.route !== "here") return this.#say(`${address} does not begin ${what}`);
    const expected = this.#acknowledged.get(key);
    if (key.startsWith("-")) this.#acknowledged.delete(key.slice(1));
    const bytes = 1_024 * Number(flags.get("kib") ?? 0);
    const run = async (): Promise<string> => {
      const found = value ?? Buffer.from(kv.get(key)?.value ?? Buffer.from("nothing")).toString();
      const operations = value === undefined ? [] : [key, ...others].map((one) => operationOf(one, value.padEnd(bytes)));
      if (value !== undefined) await kv.write(operations, { local: flags.has("local") });
      if (flags.has("takes")) await new Promise<void>((resolve) => this.#cluster.events.after(1_000 * Number(flags.get("takes")), resolve));
      return found;
    };
    try {
      const found = await runConfirmed(primary, value !== undefined, run);
      this.#say(value === undefined ? `${address} reads ${key}=${found}` : `${address} acknowledges ${change}`);
      if (value !== undefined && record !== undefined && !key.startsWith("-") && !this.#apart.has(address))
        this.#acknowledged.set(key, value);
      if (value === undefined && found !== (expected ?? found)) this.violation = "acknowledged-lost";
    } catch (error) {
      this.#say(`${address} fails ${what}: ${(error as ConcordError).code ?? String(error)}`);
    }
  }

  async #pass(ms: number, awaited?: string): Promise<void> {
    const { events } = this.#cluster;
    const untilMs = events.nowMs + ms;
    const isOver = (): boolean => this.violation !== undefined || this.#awaited !== awaited;
    this.#awaited = awaited;
    do {
      await drain();
      this.#observe();
    } while (!isOver() && events.next(untilMs));
    if (this.#awaited !== undefined) this.violation ??= "no-progress";
  }

  #observe(): void {
    const running = [...this.#cluster.machines.values()].filter(({ address, process }) => process && !this.#apart.has(address));
    for (const { address, process } of running) {
      const { election } = process!.node.replica.primary!;
      const isCandidate = election.role(this.#cluster.events.nowMs) === "candidate";
      if (isCandidate && this.#isNews(address, claimOf(election.claim))) this.#say(`${address} claims term ${election.claim.term}`);
    }
    const serving = running.filter(({ record, process }) => record !== undefined && process!.node.primary!.route === "here");
    if (serving.length > 1) this.violation = "two-primaries";
    for (const { process } of serving)
      if ([...this.#acknowledged.keys()].some((key) => isMissing(process!.node, key))) this.violation = "acknowledged-lost";
  }

  #isNews(subject: string, text: string): boolean {
    const isNews = this.#said.get(subject) !== text;
    this.#said.set(subject, text);
    return isNews;
  }

  #say(text: string): void {
    this.lines.push(`  ${(this.#cluster.events.nowMs / 1_000).toFixed(3).padStart(6)}  ${text}`);
    if (this.#awaited !== undefined && text.includes(this.#awaited)) this.#awaited = undefined;
  }
}

/** Breaks the last record of a stopped node's WAL. `isSynced`: that is its last batch, instead of one that a crash has interrupted. */
function tear({ storage, record, beforeLastBatch }: Machine, isSynced: boolean): Promise<void> {
  return storage.write([...(isSynced ? beforeLastBatch! : []), ...doubtRowsFor(record!)]);
}

function isWhole({ replica: { store, primary } }: Node): boolean {
  return primary!.election.voters!.counts && store.history?.isTorn === false && store.history.doubt === undefined;
}

/** A value, or the number of members. */
function contentOf(store: Store, key: string): string {
  return textsOf(store, key).join().replaceAll(" ", "") || String(store.collections.summaryOf(key)?.counts.set || "nothing");
}

function operationOf(key: string, value: string): KvOperation {
  return key.startsWith("-") ? { key: key.slice(1), value: undefined } : { key, value: Buffer.from(value) };
}

function isMissing({ replica: { store, scrubber } }: Node, key: string): boolean {
  return !scrubber.isRunning && store.reader.get(entryAt(key)) === undefined;
}

function statusOf({ address, process }: Machine): string {
  if (process === undefined) return `${address}: down`;
  const primary = process.node.primary!;
  const { role, term, voters } = primary.status();
  const notes = [
    process.node.replica.store.history?.isTorn === true ? "torn" : [],
    process.node.replica.store.history?.doubt === undefined ? [] : "in doubt",
    (voters?.strangers ?? []).map((stranger) => `ignores ${stranger.address}`),
    (voters?.members ?? []).flatMap(({ name, isFull }) => (isFull === true ? `${name} is full` : [])),
    primary.whyCutOff?.split(". ")[0] ?? [],
    voters?.isInEffect === true && voters.pending ? `its list waits: ${voters.pending.why}` : [],
  ].flat();
  return [`${address}: ${role} in term ${term}`, ...notes].join("; ");
}

function claimOf({ term, id }: Claim): string {
  return term === 0 ? "no vote" : `term ${term} for ${id.trim()}`;
}

function describe(message: Message): string | undefined {
  switch (message.kind) {
    case "heartbeat":
    case "heartbeat-ack": {
      const { role, claim, report } = message.state;
      return `${message.kind === "heartbeat" ? "heartbeat" : "answer"}: ${role}, ${claimOf(claim)}${report?.isHolding === true ? ", holds requests" : ""}`;
    }
    case "push":
      return message.entries.length === 0 ? undefined : `push of ${message.entries.map(({ key }) => key).join(", ")}`;
    case "push-ack":
      return `push ${message.accepted ? "confirmed" : "refused"} under ${claimOf(message.extras!.claim!)}`;
    case "repair-request":
      return "repair request";
    case "repair-answer":
      return `repair answer with ${message.entries.map(({ key }) => key).join(", ") || "nothing"}`;
    default:
      return undefined;
  }
}
