/** Clients that keep a primary busy, so that every failure meets requests in flight. Their replies wait as the server's do. */
import { decodeSiblings } from "../../core/data/codec.ts";
import type { Dot } from "../../core/data/dot.ts";
import { dotsOf } from "../../core/data/entry.ts";
import { ConcordError, type ErrorCode } from "../../core/errors.ts";
import type { KvOperation } from "../../core/interface/kv.ts";
import { runConfirmed } from "../../core/routing/confirmed.ts";
import type { WriteRecord } from "../checks/ledger.ts";
import { read } from "../checks/reading.ts";
import type { Submitted } from "../checks/store-observer.ts";
import type { Prng } from "../prng.ts";
import type { Machine, RunningNode } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { Failures } from "./failures.ts";
import { History, type PairWrite } from "./history.ts";
import { atPrimary } from "./routing.ts";
import type { SecondCopies } from "./second-copy.ts";
import { CELLS, HEAD, SerialOrder } from "./serial-order.ts";
import type { VoterChecks } from "./voters.ts";
import type { WholeStates } from "./whole-states.ts";

const WORKERS = 3;
const PAIR = ["pair/a", "pair/b"];
const NUMBER = "count/numbers";

const REQUESTS = ["write", "write", "delete", "read", "read", "increment", "increment", "count"] as const;
const STRICT_REQUESTS = ["write", "delete", "read", "increment", "count", "transact", "transact", "transact", "read-cells"] as const;

/** A client that has no answer after this time goes on with its next request. */
const PATIENCE_MS = 1_500;

const LINGER_MS = 100;

/** A request that has run: the writes that its reply shows, and what the client does with that reply. */
interface Result {
  readonly dots: readonly Dot[];
  readonly onReply: () => void;
}

export interface WorkersDeps {
  readonly world: World;
  readonly machines: ReadonlyMap<string, Machine>;
  readonly copies: SecondCopies;
  readonly failures: Pick<Failures, "onReply" | "onUnknownOutcome">;
  readonly voters: Pick<VoterChecks, "onReply"> | undefined;
  readonly states: Pick<WholeStates, "isFounded" | "excuse" | "lateMerges"> | undefined;
}

export class Workers {
  readonly #deps: WorkersDeps;
  /** Undefined if failures may overlap while there are no voters, so that the promise does not apply. */
  readonly #history: History | undefined;
  readonly #order: SerialOrder;
  readonly #prng: Prng;
  readonly #durations: Prng;
  #written = 0;
  /** The late merges from which the serial order has continued. */
  #lateMerges = 0;

  constructor(deps: WorkersDeps) {
    const { world } = deps;
    this.#deps = deps;
    const { hasSingleFailures, voters } = world.plan.primary!;
    this.#history = hasSingleFailures || voters !== undefined ? new History(world) : undefined;
    this.#order = new SerialOrder(world);
    this.#prng = world.prng.fork("workers");
    this.#durations = world.prng.fork("durations");
  }

  start(): void {
    // Plans with power cuts are long, and have clients of their own.
    for (let worker = 0; worker < (this.#deps.world.plan.hasPowerCuts ? 1 : WORKERS); worker++) this.#next();
  }

  #next(): void {
    const { world, machines } = this.#deps;
    const atMs = world.events.nowMs + (this.#prng.chance(0.6) ? 1 : this.#prng.between(1, 1_000));
    if (atMs >= world.plan.endMs) return;
    let isOver = false;
    const end = (): void => {
      if (!isOver) this.#next();
      isOver = true;
    };
    const { name } = this.#prng.pick(world.plan.nodes);
    world.events.at(atMs, () =>
      atPrimary(world, machines, name, (machine) => {
        void this.#request(machine).then(end);
      }),
    );
    world.events.at(atMs + PATIENCE_MS, end);
  }

  async #request(machine: Machine): Promise<void> {
    const { world, copies, failures, voters } = this.#deps;
    const primary = machine.running!.node.primary!;
    const { term } = primary.current!;
    const checkCopy = copies.begin(machine);
    const startedMs = world.events.nowMs;
    const expected = expectedErrorsOf(machine, startedMs);
    try {
      // As writes, because the gate would hide a read's unknown outcome from the checks.
      const { dots, onReply } = await runConfirmed(primary, true, () => this.#runAndLinger(machine));
      if (primary.current?.term !== term && primary.current?.isSelf === true) world.coverage.count("outlasted-term");
      world.log(() => `${machine.name} replies under term ${term} with ${dots.map((dot) => world.ledger.label(dot)).join(" ")}`);
      onReply();
      checkCopy(dots);
      failures.onReply(dots);
      voters?.onReply(dots);
    } catch (error) {
      // A disk may have filled, and got space again, while the request waited.
      if ([...world.disks.values()].some(({ fullUntilMs }) => fullUntilMs > startedMs)) expected.add("disk-full");
      if (!(error instanceof ConcordError) || !(expected.has(error.code) || expectedErrorsOf(machine, world.events.nowMs).has(error.code)))
        world.fail("needless-refusal", `${machine.name}: ${String(error)}`);
      else if (error.code === "unknown-outcome") failures.onUnknownOutcome(machine, term);
    }
  }

  /** Some requests go on after their reads and writes, as a long script does. */
  async #runAndLinger(machine: Machine): Promise<Result> {
    const { voters, hasSingleFailures } = this.#deps.world.plan.primary!;
    const isLong = voters !== undefined && !hasSingleFailures && this.#durations.chance(0.3);
    const { running } = machine;
    const { term } = running!.node.primary!.current!;
    const result = await this.#run(machine);
    if (!isLong) return result;
    return new Promise((resolve) => this.#atWorstMoment(machine, running!, term, result.dots, () => resolve(result)));
  }

  /** A write that no other node has may be discarded, so its request ends only when its node is the primary again. */
  #atWorstMoment(machine: Machine, running: RunningNode, term: number, dots: readonly Dot[], end: () => void): void {
    const { world, machines } = this.#deps;
    const primary = running.node.primary!;
    const check = (): void => {
      if (machine.running !== running || world.events.nowMs >= world.plan.endMs) return;
      const isCopied = [...machines.values()].some((other) => other !== machine && dots.every((dot) => other.disk.knows(dot)));
      if (isCopied || (primary.route === "here" && primary.current!.term !== term)) end();
      else this.#atWorstMoment(machine, running, term, dots, end);
    };
    world.events.after(LINGER_MS, () => machine.whenAwake(check));
  }

  #run(machine: Machine): Result | Promise<Result> {
    switch (this.#prng.pick(this.#deps.states?.isFounded === true ? STRICT_REQUESTS : REQUESTS)) {
      case "write":
        return this.#writePair(machine, String(++this.#written));
      case "delete":
        return this.#writePair(machine, undefined);
      case "read": {
        const check = this.#historyFor("stale-read")?.beginRead();
        const values = PAIR.map((key) => textOf(machine, key));
        return { dots: PAIR.flatMap((key) => dotsAt(machine, key)), onReply: () => check?.(values) };
      }
      case "increment":
        return this.#increment(machine);
      case "count": {
        const check = this.#historyFor("number-went-back")?.beginNumber(false);
        const number = Number(textOf(machine, NUMBER) ?? 0);
        return { dots: dotsAt(machine, NUMBER), onReply: () => check?.(number) };
      }
      case "transact":
        return this.#transact(machine);
      case "read-cells":
        return this.#readCells(machine);
    }
  }

  /** Undefined if the check does not judge a request that begins now. */
  #historyFor(check: string): History | undefined {
    if (this.#history === undefined) return undefined;
    return this.#deps.world.shares.judges(check, this.#isConverting ? "history-pending" : undefined) ? this.#history : undefined;
  }

  /** The cluster has begun without voters, so there may have been two primaries. */
  get #isConverting(): boolean {
    const { world, states } = this.#deps;
    return states?.isFounded === false && world.plan.primary!.voters![0]!.fromMs > 0;
  }

  #readCells(machine: Machine): Result {
    const cells = CELLS.map((key) => textOf(machine, key));
    const { lateMerges } = this.#deps.states!;
    if (lateMerges > this.#lateMerges) this.#order.continueFrom(textOf(machine, HEAD), cells);
    this.#lateMerges = lateMerges;
    const onReply = this.#order.beginRead(textOf(machine, HEAD), cells);
    return { dots: [HEAD, ...CELLS].flatMap((key) => dotsAt(machine, key)), onReply };
  }

  /** If another transaction comes first, the reply shows only what this one has read. */
  async #transact(machine: Machine): Promise<Result> {
    const seen = this.#readCells(machine);
    const head = String(++this.#written);
    const shown = read(this.#deps.world, machine, HEAD)?.shown;
    const changes = new Map(CELLS.filter(() => this.#prng.chance(0.4)).map((key) => [key, this.#prng.chance(0.3) ? undefined : head]));
    const acknowledge = this.#order.beginWrite(head, textOf(machine, HEAD), changes);
    const condition =
      shown === undefined ? ({ kind: "absent" } as const) : ({ kind: "matching", tags: [shown.tag], onlyGuards: true } as const);
    const cells = Array.from(changes, ([key, text]) => ({ key, value: text === undefined ? undefined : Buffer.from(text) }));
    const records: WriteRecord[] = [];
    try {
      await write(machine, [{ key: HEAD, value: Buffer.from(head), condition }, ...cells], records, shown?.dots ?? "free");
    } catch (error) {
      if (error instanceof ConcordError && error.code === "condition-failed") return seen;
      throw error;
    }
    const onReply = (): void => {
      seen.onReply();
      acknowledge();
    };
    return { dots: [...seen.dots, ...records.map(({ dot }) => dot)], onReply };
  }

  async #writePair(machine: Machine, text: string | undefined): Promise<Result> {
    const records: WriteRecord[] = [];
    const acknowledge = this.#history?.beginWrite(text, this.#whyInPart(machine, records));
    // A write from before a conversion may lose to an earlier one, so it stays as if it had no answer.
    const isPromised = !this.#isConverting;
    const operations = PAIR.map((key) => ({ key, value: text === undefined ? undefined : Buffer.from(text) }));
    await write(machine, operations, records);
    return { dots: records.map(({ dot }) => dot), onReply: () => (isPromised ? acknowledge?.() : undefined) };
  }

  /** Call this when the write begins. */
  #whyInPart(machine: Machine, records: readonly WriteRecord[]): PairWrite["whyInPart"] {
    const { states } = this.#deps;
    // After a single failure, the repair from the old primary brings the rest.
    const isOnItsWay = (): boolean => machine.isAwake && records.some(({ dot }) => machine.disk.knows(dot));
    if (states === undefined) return () => (isOnItsWay() ? "unanswered-merges" : undefined);
    const { excuse, lateMerges } = states;
    return () => excuse ?? (states.lateMerges > lateMerges ? "majority-lost" : undefined);
  }

  async #increment(machine: Machine): Promise<Result> {
    const records: WriteRecord[] = [];
    const check = this.#historyFor("number-went-back")?.beginNumber(true);
    const { values } = await write(machine, [{ key: NUMBER, value: undefined, increment: 1 }], records);
    return { dots: records.map(({ dot }) => dot), onReply: () => check?.(Number(Buffer.from(values![0]!.value).toString())) };
  }
}

/** The errors that this node has a reason for now. `Failures` judges the unknown outcomes. */
function expectedErrorsOf({ disk, running }: Machine, nowMs: number): Set<ErrorCode> {
  const codes = new Set<ErrorCode>(["elsewhere", "unknown-outcome", "stopping"]);
  if (disk.state !== "well" || disk.error !== undefined) codes.add("storage-failed").add("disk-full");
  if (disk.isOverSize || nowMs < disk.fullUntilMs || running?.node.primary!.status().voters?.members.some(({ isFull }) => isFull) === true)
    codes.add("disk-full");
  if (disk.damage.size > 0 || [...PAIR, NUMBER, HEAD, ...CELLS].some((key) => disk.isMarked(key))) codes.add("damaged");
  return codes;
}

/** `demand`: what the operation with a condition requires. */
function write({ running }: Machine, operations: readonly KvOperation[], records: WriteRecord[], demand?: Submitted["demand"]) {
  running!.view.submit(operations.map(({ key, condition }) => ({ key, observed: undefined, demand: condition && demand, records })));
  return running!.kv.write(operations, { withValues: true });
}

function textOf({ running }: Machine, key: string): string | undefined {
  const value = running!.kv.get(key);
  return value && Buffer.from(value.value).toString();
}

function dotsAt({ disk }: Machine, key: string): readonly Dot[] {
  const record = disk.entry(key);
  return record === undefined ? [] : dotsOf(decodeSiblings(record));
}
