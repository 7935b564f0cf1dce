/** What the campaign's clients use: registers, counters, pairs of keys, queues and a set. Each records its calls and checks them. */
import type { Redis } from "ioredis";
import type { Prng } from "../../../lib/sim/prng.ts";
import { execute, KINDS, type Kind, type Turn } from "../agree/calls.ts";
import { NotApplied, type Connection } from "../agree/connection.ts";
import type { Step } from "../agree/linearizable.ts";
import { increment, read, remove, swap, write } from "../agree/steps.ts";
import { findContradiction, findLostJob, findLostWrite, findMiscount, findQueueContradiction } from "./checks.ts";
import type { LateCall, Merge, QueueCall, QueueEnd, Tally } from "./checks.ts";
import type { History, Recorded } from "./late-merges.ts";

export interface Visit {
  readonly to: Connection;
  /** The name of the node that `to` leads to. */
  readonly node: string;
  /** No other call writes this value. */
  readonly value: string;
}

/** Its history has no contradiction, unless there were two primaries. */
export interface Subject extends History {
  readonly key: string;
  use(visit: Visit, prng: Prng): Promise<unknown>;
  /** Called at each node after the faults. */
  readBack(visit: Visit): Promise<unknown>;
  /** What must hold after any fault. */
  findLoss(): string | undefined;
}

export const SUBJECTS: Readonly<Record<string, (key: string) => Subject>> = {
  register: (key) =>
    createObject(key, KINDS.register, (step, value) => ({ parts: [step === remove ? step : write(value)], overwrites: true })),
  pair: (key) => createObject(key, KINDS.pair, (step, value) => ({ parts: step === swap ? [swap] : halvesOf(value), overwrites: true })),
  transfer: (key) => createObject(key, TRANSFER, () => ({ parts: TRANSFER_PARTS, overwrites: false })),
  // A late SET may undo newer increments, so the script that counts with SET has its own key.
  script: (key) => createObject(key, only(KINDS.counter, "GET", "EVAL increment")),
  counter: (key) => createCounter(key),
  queue: (key) => createQueue(key),
  set: (key) => createSet(key),
};

function halvesOf(value: string): Step[] {
  return [value, `-${value}`].map((half, at) => (state) => [state.split(",").with(at, half).join(), "ok"]);
}

/** Reports the call to `keep` unless it cannot have had an effect. So the checks also test that a refused call had none. */
async function record(isRead: boolean, send: () => Promise<string>, keep: (times: Omit<Recorded, "text">) => void): Promise<string> {
  const startMs = performance.now();
  try {
    const reply = await send();
    const settledMs = performance.now();
    keep({ startMs, settledMs, end: { ms: settledMs, reply } });
    return reply;
  } catch (error) {
    if (!(error instanceof NotApplied) && !isRead) keep({ startMs, settledMs: performance.now(), end: undefined });
    throw error;
  }
}

function only({ initial, calls }: Kind, ...names: readonly string[]): Kind {
  return { initial, calls: Object.fromEntries(names.map((name) => [name, calls[name]!])) };
}

const ADD_TO_BOTH = "local n = redis.call('INCR', KEYS[1]) return {n, redis.call('INCR', KEYS[2])}";

/** Adds 1 to these of the two counters. The state is their common value, or else both values. */
function addTo(...which: readonly number[]): Step {
  return (state) => {
    const [a = "", b = a] = state.split(",");
    const next = commonOf([a, b].map((value, at) => (which.includes(at) ? String(Number(value) + 1) : value)));
    return [next, next];
  };
}

const TRANSFER_PARTS = [addTo(0), addTo(1)];

/** Two counters that only change together. Only a late merge can make them differ. */
const TRANSFER: Kind = {
  initial: "",
  calls: {
    MGET: ({ to, key, record: keep }) => keep(read, () => to.redis((r) => r.mget(`${key}a`, `${key}b`)).then(commonOf)),
    "MULTI INCR": ({ to, key, record: keep }) =>
      keep(addTo(0, 1), async () => commonOf((await to.redis((r) => execute(r.multi().incr(`${key}a`).incr(`${key}b`))))!)),
    "EVAL INCR": ({ to, key, record: keep }) =>
      keep(addTo(0, 1), async () => commonOf((await to.redis((r) => r.eval(ADD_TO_BOTH, 2, `${key}a`, `${key}b`))) as number[])),
  },
};

function commonOf(values: readonly (string | number | null)[]): string {
  return [...new Set(values)].join();
}

export function createObject(
  key: string,
  kind: Kind,
  mergeOf = (step: Step, _value: string): Merge => ({ parts: [step], overwrites: false }),
): Omit<Subject, "calls"> & { calls: readonly LateCall[] } {
  const calls: LateCall[] = [];
  const choices = Object.entries(kind.calls);
  const run = ({ to, node, value }: Visit, [name, call]: (typeof choices)[number]): Promise<unknown> => {
    const keep: Turn["record"] = (step, send) => {
      const text = `${node} ${name} (${step === read ? "read" : value})`;
      const comparesVersions = name === "PUT If-Match" && step !== read;
      return record(step === read, send, (times) => calls.push({ text, step, merge: mergeOf(step, value), comparesVersions, ...times }));
    };
    return call({ to, key, value, record: keep });
  };
  return {
    key,
    calls,
    use: (visit, prng) => run(visit, prng.pick(choices)),
    readBack: (visit) => run(visit, choices[0]!),
    findLoss: () => undefined,
    findContradiction: (reachOf) => findContradiction(calls, kind.initial, reachOf),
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
    calls,
    use: (visit, prng) => run(visit, prng.pick(QUEUE_COMMANDS)),
    async readBack(visit) {
      const waiting = (await run(visit, LIST)).split(",").filter((job) => job !== "");
      end = { waiting, moved: await visit.to.redis((r) => r.lrange(`${key}moved`, 0, -1)) };
    },
    findLoss: () => findLostJob(calls, end),
    findContradiction: (reachOf) => findQueueContradiction(calls, end.moved, reachOf),
  };
}

/** Each call is a pipeline of additions and a read, which must see them. */
function createSet(key: string): Subject {
  const tally: Tally = { acknowledged: [], unknown: [] };
  let stored: string[] = [];
  let unseen: string | undefined;
  return {
    key,
    calls: [],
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
