/** What the campaign's clients use: registers, counters, pairs of keys, queues and a set. Each records its calls and checks them. */
import type { Redis } from "ioredis";
import type { Prng } from "../../../lib/sim/prng.ts";
import { execute, KINDS, type Kind, type Turn } from "../agree/calls.ts";
import { NotApplied, type Connection } from "../agree/connection.ts";
import type { Call, Step } from "../agree/linearizable.ts";
import { increment, read, remove, write } from "../agree/steps.ts";
import { findContradiction, findLostJob, findLostWrite, findMiscount, findQueueContradiction } from "./checks.ts";
import type { LateCall, QueueCall, QueueEnd, Tally } from "./checks.ts";

export interface Visit {
  readonly to: Connection;
  /** The name of the node that `to` leads to. */
  readonly node: string;
  /** No other call writes this value. */
  readonly value: string;
}

export interface Subject {
  readonly key: string;
  /** The checker's work can double with each unknown outcome, so a subject is replaced after a few. */
  readonly isWorn: boolean;
  use(visit: Visit, prng: Prng): Promise<unknown>;
  /** Called at each node after the faults. */
  readBack(visit: Visit): Promise<unknown>;
  /** What must hold after any fault. */
  findLoss(): string | undefined;
  /** What must hold unless there were two primaries. */
  findContradiction(): string | undefined;
}

export const SUBJECTS: Readonly<Record<string, (key: string) => Subject>> = {
  register: (key) => createObject(key, KINDS.register, (step, value) => (step === remove ? step : write(value))),
  pair: (key) => createObject(key, KINDS.pair),
  transfer: (key) => createObject(key, TRANSFER),
  // A late SET may undo newer increments, so the script that counts with SET has its own key.
  script: (key) => createObject(key, only(KINDS.counter, "GET", "EVAL increment")),
  counter: (key) => createCounter(key),
  queue: (key) => createQueue(key),
  set: (key) => createSet(key),
};

const UNKNOWN_MAX = 4;
const CALLS_MAX = 400;

function isWorn(calls: readonly Pick<Call, "end">[]): boolean {
  return calls.length >= CALLS_MAX || calls.filter(({ end }) => end === undefined).length >= UNKNOWN_MAX;
}

/** Reports the call to `keep` unless it cannot have had an effect. So the checks also test that a refused call had none. */
async function record(isRead: boolean, send: () => Promise<string>, keep: (times: Pick<Call, "startMs" | "end">) => void): Promise<string> {
  const startMs = performance.now();
  try {
    const reply = await send();
    keep({ startMs, end: { ms: performance.now(), reply } });
    return reply;
  } catch (error) {
    if (!(error instanceof NotApplied) && !isRead) keep({ startMs, end: undefined });
    throw error;
  }
}

function only({ initial, calls }: Kind, ...names: readonly string[]): Kind {
  return { initial, calls: Object.fromEntries(names.map((name) => [name, calls[name]!])) };
}

const ADD_TO_BOTH = "local n = redis.call('INCR', KEYS[1]) return {n, redis.call('INCR', KEYS[2])}";

/** Two counters that only change together. If they ever differ, the reply is one that no state explains. */
const TRANSFER: Kind = {
  initial: "",
  calls: {
    MGET: ({ to, key, record: keep }) => keep(read, () => to.redis((r) => r.mget(`${key}a`, `${key}b`)).then(commonOf)),
    "MULTI INCR": ({ to, key, record: keep }) =>
      keep(increment, async () => commonOf((await to.redis((r) => execute(r.multi().incr(`${key}a`).incr(`${key}b`))))!)),
    "EVAL INCR": ({ to, key, record: keep }) =>
      keep(increment, async () => commonOf((await to.redis((r) => r.eval(ADD_TO_BOTH, 2, `${key}a`, `${key}b`))) as number[])),
  },
};

function commonOf(values: readonly (string | number | null)[]): string {
  return [...new Set(values)].join();
}

function createObject(key: string, kind: Kind, lateOf = (step: Step, _value: string) => step): Subject & { calls: readonly LateCall[] } {
  const calls: LateCall[] = [];
  const choices = Object.entries(kind.calls);
  const run = ({ to, node, value }: Visit, [name, call]: (typeof choices)[number]): Promise<unknown> => {
    const keep: Turn["record"] = (step, send) => {
      const text = `${node} ${name} (${step === read ? "read" : value})`;
      return record(step === read, send, (times) => calls.push({ text, step, late: lateOf(step, value), ...times }));
    };
    return call({ to, key, value, record: keep });
  };
  return {
    key,
    calls,
    get isWorn() {
      return isWorn(calls);
    },
    use: (visit, prng) => run(visit, prng.pick(choices)),
    readBack: (visit) => run(visit, choices[0]!),
    findLoss: () => undefined,
    findContradiction: () => findContradiction(calls, kind.initial),
  };
}

function createCounter(key: string): Subject {
  const counter = createObject(key, only(KINDS.counter, "GET /v1/kv", "GET", "INCR", "POST increment"));
  const findLoss = () =>
    findMiscount(
      counter.calls.filter(({ step }) => step === increment),
      Number(counter.calls.at(-1)!.end!.reply),
    );
  return Object.assign(counter, { findLoss });
}

type QueueReply = string | string[] | null | undefined;
type QueueCommand = readonly [name: string, QueueCall["does"], (redis: Redis, key: string, job: string) => Promise<QueueReply>];

const MOVE = "local job = redis.call('LPOP', KEYS[1]) if job then redis.call('RPUSH', KEYS[2], job) end return job";
const LIST: QueueCommand = ["LRANGE", "list", (r, key) => r.lrange(key, 0, -1)];
const PUSH: QueueCommand = ["RPUSH", "push", (r, key, job) => r.rpush(key, job).then(() => "ok")];

/** More pops than pushes, because the checker must try every order of the jobs that wait. */
const QUEUE_COMMANDS: readonly QueueCommand[] = [
  ...[LIST, PUSH, PUSH, PUSH, PUSH],
  ["LPOP", "pop", (r, key) => r.lpop(key)],
  ["BLPOP", "pop", (r, key) => r.blpop(key, 0.2).then((found) => found?.[1])],
  ["LMOVE", "move", (r, key) => r.lmove(key, `${key}moved`, "LEFT", "RIGHT")],
  ["BLMOVE", "move", (r, key) => r.blmove(key, `${key}moved`, "LEFT", "RIGHT", 0.2)],
  ["EVAL move", "move", (r, key) => r.eval(MOVE, 2, key, `${key}moved`) as Promise<QueueReply>],
];

function createQueue(key: string): Subject {
  const calls: QueueCall[] = [];
  let end: QueueEnd = { waiting: [], moved: [] };
  const run = ({ to, node, value: job }: Visit, [name, does, command]: QueueCommand): Promise<string> => {
    const send = async () => [(await to.redis((r) => command(r, key, job))) ?? []].flat().join();
    return record(does === "list", send, (times) => calls.push({ text: `${node} ${name} (${job})`, does, job, ...times }));
  };
  return {
    key,
    get isWorn() {
      return isWorn(calls);
    },
    use: (visit, prng) => run(visit, prng.pick(QUEUE_COMMANDS)),
    async readBack(visit) {
      const waiting = (await run(visit, LIST)).split(",").filter((job) => job !== "");
      end = { waiting, moved: await visit.to.redis((r) => r.lrange(`${key}moved`, 0, -1)) };
    },
    findLoss: () => findLostJob(calls, end),
    findContradiction: () => findQueueContradiction(calls),
  };
}

/** Each call is a pipeline of additions and a read, which must see them. */
function createSet(key: string): Subject {
  const tally: Tally = { acknowledged: [], unknown: [] };
  let stored: string[] = [];
  let unseen: string | undefined;
  return {
    key,
    isWorn: false,
    async use({ to, value }) {
      const members = ["a", "b", "c"].map((letter) => value + letter);
      await to.redis(async (r) => {
        const additions = members.map((member) => r.sadd(key, member));
        const lookup = r.smismember(key, members);
        const results = await Promise.allSettled([...additions, lookup]);
        for (const [at, member] of members.entries()) tally[results[at]!.status === "fulfilled" ? "acknowledged" : "unknown"].push(member);
        await Promise.all(additions);
        if ((await lookup).includes(0)) unseen = value;
      });
    },
    readBack: async ({ to }) => (stored = await to.redis((r) => r.smembers(key))),
    findLoss: () => findLostWrite(tally, stored),
    findContradiction: () => unseen && `a read did not see the additions of ${unseen} before it in its pipeline`,
  };
}
