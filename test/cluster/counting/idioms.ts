/**
 * The usual ways to count. In each line `K` stands for the key, `N` for the amount and `ID` for a new name.
 *
 * All nodes count, and the first one also collects. Whatever the schedule, what was collected and what is left must add up to what was
 * counted.
 */
import type { Redis } from "ioredis";
import { FORMS, SCRIPT, type Form } from "./sites.ts";

export interface Idiom {
  readonly count: string;
  /** Its reply is the number. */
  readonly read: string;
  /** The first reply of each is the number that it takes away. */
  readonly collects?: readonly string[];
  /** What `read` gives after these amounts. By default, their sum. */
  readonly total?: (amounts: readonly number[]) => number;
}

export const sumOf = (amounts: readonly number[]): number => amounts.reduce((sum, amount) => sum + amount, 0);

const inStock = (amounts: readonly number[]): number => (amounts.length === 0 ? 0 : 100_000 - sumOf(amounts));

/** So long that its entry is named by a hash. */
const LONG = "f".repeat(1_100);

export const IDIOMS: Readonly<Record<string, Idiom>> = {
  "a fixed window that is created first": { count: "SET K 0 EX 900000 NX; INCRBY K N; PTTL K", read: "GET K" },
  "a fixed window that gets its TTL afterwards": { count: "INCRBY K N; EXPIRE K 900000 NX", read: "GET K" },
  "a fixed window that is renamed into place": { count: "SETEX {K}new 900000 0; RENAMENX {K}new K; INCRBY K N", read: "GET K" },
  "a fixed window in a field": { count: "HSETNX K f 0; HINCRBY K f N; EXPIRE K 900000 NX", read: "HGET K f" },
  "a sliding window of requests": {
    count: "ZREMRANGEBYSCORE K 0 0; ZADD K N ID; EXPIRE K 900000",
    read: "ZCARD K",
    total: (amounts) => amounts.length,
  },
  "a sliding window of buckets": { count: "HINCRBY K old 1; HINCRBY K f N; HDEL K old; HEXPIRE K 900000 FIELDS 1 f", read: "HGET K f" },
  "a quota that is reset": { count: "SETNX K 0; INCRBY K N", read: "GET K", collects: ["GETDEL K"] },
  "a quota in fractions that never expires": { count: "INCRBYFLOAT K N; PERSIST K; INCRBYFLOAT K 0.5; INCRBYFLOAT K -0.5", read: "GET K" },
  "a quota in a field that is reset": { count: "HSETNX K f 0; HINCRBY K f N", read: "HGET K f", collects: ["HGET K f; DEL K"] },
  stock: { count: "SET K 100000 NX; DECRBY K N", read: "GET K", total: inStock },
  "stock in a field": { count: "HSETNX K f 100000; HINCRBY K f -N", read: "HGET K f", total: inStock },
  views: {
    count: "INCRBY K N",
    read: "GET K",
    collects: ["GETDEL K", "GETSET K 0", "GET K; DEL K; SET K 0", "GET K; DEL K; INCRBY K 0", "GET K; INCRBY K 0; RENAME K {K}taken"],
  },
  "views in fields": {
    count: "HINCRBY K f N; HINCRBY K other 1",
    read: "HGET K f",
    collects: ["HGET K f; DEL K", "HGET K f; HDEL K f", "HGET K f; HSET K f 0", "HGET K f; HDEL K f; HDEL K f; HSET K f 0"],
  },
  "views in a hash that is renamed": {
    count: "HINCRBY K f N",
    read: "HGET K f",
    collects: ["HGET K f; HINCRBY K f 0; RENAME K {K}taken", "HGET K f; HDEL K f"],
  },
  "views in a field with a long name": { count: `HINCRBY K ${LONG} N`, read: `HGET K ${LONG}`, collects: [`HGET K ${LONG}; DEL K`] },
  scores: {
    count: "ZINCRBY K N m; ZINCRBY K 1 other",
    read: "ZSCORE K m",
    collects: ["ZSCORE K m; ZREM K m", "ZSCORE K m; DEL K", "ZSCORE K m; ZADD K 0 m", "ZSCORE K m; ZREMRANGEBYRANK K 0 -1"],
  },
  "scores that are created first": { count: "ZADD K NX 0 m; ZINCRBY K N m", read: "ZSCORE K m" },
};

export function filledIn(lines: string, key: string, amount = 0, id = ""): string {
  return lines
    .replace(/\bK\b/g, key)
    .replace(/\bN\b/g, String(amount))
    .replace(/\bID\b/g, id);
}

/** Each idiom in each form, on a key of its own, for Redis clients of real nodes. */
export class IdiomRuns {
  readonly #runs = Object.entries(IDIOMS).flatMap(([name, idiom], at) =>
    FORMS.map((form) => ({ title: `${name}, ${form}`, idiom, form, key: `${form}${at}`, amounts: [] as number[], collected: 0 })),
  );
  #ids = 0;

  /** `without`: leaves out the idioms that use this command. */
  async count(redis: Redis, amount: number, without?: string): Promise<void> {
    for (const { idiom, form, key, amounts } of this.#runs) {
      if (without !== undefined && idiom.count.includes(without)) continue;
      await send(redis, filledIn(idiom.count, key, amount, `id${this.#ids++}`), form);
      amounts.push(amount);
    }
  }

  /** Other clients run meanwhile, so reading and removing must be one step. */
  async collect(redis: Redis, choice: number): Promise<void> {
    for (const run of this.#runs) {
      const { collects = [] } = run.idiom;
      const lines = collects[choice % collects.length];
      if (lines === undefined) continue;
      const [taken] = await send(redis, filledIn(lines, run.key), run.form === "alone" ? "MULTI" : run.form);
      run.collected += Number(taken);
    }
  }

  async wrongAt(redis: Redis): Promise<string[]> {
    const wrong: string[] = [];
    for (const { title, idiom, key, amounts, collected } of this.#runs) {
      const [left] = await send(redis, filledIn(idiom.read, key), "alone");
      const expected = (idiom.total ?? sumOf)(amounts);
      if (collected + Number(left) !== expected) wrong.push(`${title}: ${collected + Number(left)}, not ${expected}`);
    }
    return wrong;
  }
}

async function send(redis: Redis, lines: string, form: Form): Promise<unknown[]> {
  const commands = lines.split("; ").map((line) => line.split(" ") as [string, ...string[]]);
  // On a ring, the script runs where its first key is.
  if (form === "Lua") return (await redis.eval(SCRIPT, 1, commands[0]![1]!, ...lines.split("; "))) as unknown[];
  const batch = form === "MULTI" ? redis.multi() : redis.pipeline();
  for (const command of commands) batch.call(...command);
  return (await batch.exec())!.map(([error, reply]) => {
    if (error !== null) throw error;
    return reply;
  });
}
