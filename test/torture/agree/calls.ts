/** The requests of the campaign's clients, each with the step that it must perform. */
import type { ChainableCommander } from "ioredis";
import { NotApplied, type Connection } from "./connection.ts";
import type { Step } from "./linearizable.ts";
import { create, exchange, increment, read, remove, replace, swap, write } from "./steps.ts";

export interface Turn {
  readonly to: Connection;
  readonly key: string;
  /** No other call writes this value. */
  readonly value: string;
  /** Sends one request, and adds it to the key's history. */
  readonly record: (step: Step, send: () => Promise<string>) => Promise<string>;
}

export interface Kind {
  readonly initial: string;
  /** The first one only reads. */
  readonly calls: Readonly<Record<string, (turn: Turn) => Promise<unknown>>>;
}

const okIf = (isOk: boolean): string => (isOk ? "ok" : "no");

/** Values are numbers, which look the same over HTTP and Redis. */
const getOverHttp = ({ to, key, record }: Turn, onTag?: (tag: string) => void): Promise<string> =>
  record(read, async () => {
    const { status, text, tag } = await to.http("GET", `/v1/kv/${key}`, [200, 404]);
    onTag?.(tag);
    return status === 200 ? text : "";
  });

const getOverRedis = ({ to, key, record }: Turn): Promise<string> => record(read, async () => (await to.redis((r) => r.get(key))) ?? "");

async function putIf({ to, key, value }: Turn, condition: Record<string, string>): Promise<string> {
  return okIf((await to.http("PUT", `/v1/kv/${key}`, [200, 412], Number(value), condition)).status === 200);
}

/** Undefined if a watched key has changed. */
export async function execute(multi: ChainableCommander): Promise<string[] | undefined> {
  return (await multi.exec())?.map(([error, reply]) => {
    if (error !== null) throw error;
    return (reply as string | number | null)?.toString() ?? "";
  });
}

const REGISTER: Kind["calls"] = {
  "GET /v1/kv": getOverHttp,
  GET: getOverRedis,
  "GET /key": ({ to, key, record }) =>
    record(read, async () =>
      String((JSON.parse((await to.http("GET", `/key/${key}`, [200, 404])).text) as Record<string, number>)[key] ?? ""),
    ),
  PUT: (turn) => turn.record(write(turn.value), () => putIf(turn, {})),
  "PUT If-None-Match": (turn) => turn.record(create(turn.value), () => putIf(turn, { "if-none-match": "*" })),
  async "PUT If-Match"(turn) {
    let tag = "";
    const seen = await getOverHttp(turn, (given) => (tag = given));
    if (seen !== "") await turn.record(replace(seen, turn.value), () => putIf(turn, { "if-match": tag }));
  },
  "POST /store": ({ to, key, value, record }) =>
    record(write(value), () => to.http("POST", "/store", [200], { key, value: Number(value) }).then(() => "ok")),
  "POST /key": ({ to, key, value, record }) =>
    record(create(value), async () => okIf((await to.http("POST", "/key", [200, 409], { [key]: Number(value) })).status === 200)),
  "DELETE /key": ({ to, key, record }) =>
    record(remove, async () => okIf((await to.http("DELETE", `/key/${key}`, [200, 404])).status === 200)),
  "SET NX": ({ to, key, value, record }) =>
    record(create(value), async () => okIf((await to.redis((r) => r.set(key, value, "NX"))) === "OK")),
  "SET NX PX": ({ to, key, value, record }) =>
    record(create(value), async () => okIf((await to.redis((r) => r.set(key, value, "PX", 86_400_000, "NX"))) === "OK")),
  GETSET: ({ to, key, value, record }) => record(exchange(value), async () => (await to.redis((r) => r.getset(key, value))) ?? ""),
  DEL: ({ to, key, record }) => record(remove, async () => okIf((await to.redis((r) => r.del(key))) === 1)),
  async "WATCH, GET, MULTI"({ to, key, value, record }) {
    const seen = await record(read, () =>
      to.redis((r) =>
        r
          .watch(key)
          .then(() => r.get(key))
          .then((found) => found ?? ""),
      ),
    );
    await record(replace(seen, value), async () => {
      // The key may have changed between WATCH and GET, so an abort says nothing about its value.
      if ((await to.redis((r) => execute(r.multi().set(key, value)), true)) === undefined) throw new NotApplied("aborted");
      return "ok";
    });
  },
};

const INCREMENT = "local n = (tonumber(redis.call('GET', KEYS[1])) or 0) + 1 redis.call('SET', KEYS[1], n) return n";

const COUNTER: Kind["calls"] = {
  "GET /v1/kv": getOverHttp,
  GET: getOverRedis,
  INCR: ({ to, key, record }) => record(increment, () => to.redis((r) => r.incr(key)).then(String)),
  "EVAL increment": ({ to, key, record }) => record(increment, () => to.redis((r) => r.eval(INCREMENT, 1, key)).then(String)),
  "POST increment": ({ to, key, record }) =>
    record(increment, async () =>
      String((JSON.parse((await to.http("POST", `/v1/kv/${key}/increment`, [200], { by: 1 })).text) as { value: number }).value),
    ),
};

const SWAP = `local a, b = redis.call('GET', KEYS[1]) or '', redis.call('GET', KEYS[2]) or ''
redis.call('MSET', KEYS[1], b, KEYS[2], a) return a .. ',' .. b`;

const PAIR: Kind["calls"] = {
  MGET: ({ to, key, record }) => record(read, async () => (await to.redis((r) => r.mget(`${key}a`, `${key}b`))).join()),
  MSET: ({ to, key, value, record }) =>
    record(write(`${value},-${value}`), () => to.redis((r) => r.mset(`${key}a`, value, `${key}b`, `-${value}`)).then(() => "ok")),
  MULTI: ({ to, key, value, record }) =>
    record(exchange(`${value},-${value}`), async () =>
      (await to.redis((r) => execute(r.multi().getset(`${key}a`, value).getset(`${key}b`, `-${value}`))))!.join(),
    ),
  "EVAL swap": ({ to, key, record }) => record(swap, () => to.redis((r) => r.eval(SWAP, 2, `${key}a`, `${key}b`)).then(String)),
  "POST /v1/batch": ({ to, key, value, record }) => {
    const operations = [Number(value), -Number(value)].map((one, at) => ({ op: "put", key: key + "ab"[at]!, value: one }));
    return record(write(`${value},-${value}`), () => to.http("POST", "/v1/batch", [200], { operations }).then(() => "ok"));
  },
};

export const KINDS = {
  register: { initial: "", calls: REGISTER },
  counter: { initial: "", calls: COUNTER },
  pair: { initial: ",", calls: PAIR },
} as const satisfies Record<string, Kind>;
