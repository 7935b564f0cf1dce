/** Requests on a few keys, what each would do on a sequential server, and the search for an order that explains a history. */

/** Sends one command. The reply is flattened to its words. */
export type Call = (...words: string[]) => Promise<string[]>;

/** Every key as a list of names: `z` and `copy` are sorted sets, `s` is a set, `h` a hash and `l` a list. `pair` are two strings. */
export type State = Record<"z" | "s" | "h" | "l" | "copy" | "pair" | "count", readonly string[]>;

export interface Request {
  readonly name: string;
  readonly send: (call: Call) => Promise<readonly string[]>;
  /** The expected reply, and the keys that change. Only a request that may abort looks at the actual reply. */
  readonly model: (state: State, actual: readonly string[]) => readonly [reply: readonly unknown[], changes?: Partial<State>];
}

export interface Answered {
  readonly request: Request;
  readonly reply: readonly string[];
  readonly sentAt: number;
  readonly answeredAt: number;
}

/** More than one page of a small collection. */
export const NAMES = Array.from({ length: 20 }, (_, at) => `m${at + 10}`);

export const START: State = { z: NAMES, s: NAMES, h: NAMES, l: NAMES, copy: [], pair: [], count: [] };

/** `@` marks a key. All keys share a partition. */
export function sendLine(call: Call, line: string): Promise<string[]> {
  return call(...line.replaceAll("@", "{t}").split(" "));
}

export const SETUP = [
  "DEL @z @s @h @l @copy @a @b @count",
  `ZADD @z 0 ${NAMES.join(" 0 ")}`,
  `SADD @s ${NAMES.join(" ")}`,
  `HSET @h ${NAMES.join(" 0 ")} 0`,
  `RPUSH @l ${NAMES.join(" ")}`,
];

const command = (name: string, model: Request["model"]): Request => ({ name, model, send: (call) => sendLine(call, name) });

const unordered = (name: string, model: Request["model"]): Request => ({
  name,
  model,
  send: async (call) => (await sendLine(call, name)).sort(),
});

async function exec(call: Call, ...lines: string[]): Promise<string[]> {
  for (const line of ["MULTI", ...lines]) await sendLine(call, line);
  return call("EXEC");
}

/** One sorts near the start and one near the end, so a torn read finds only one of them. */
const EXTRA = ["m12x", "m27x"];

function toggles(key: "z" | "s" | "h", add: string, remove: string): Request[] {
  const others = (state: State) => state[key].filter((name) => !EXTRA.includes(name));
  const present = (state: State) => state[key].length - others(state).length;
  return [
    command(add, (state) => [[2 - present(state)], { [key]: [...others(state), ...EXTRA].sort() }]),
    command(remove, (state) => [[present(state)], { [key]: others(state) }]),
  ];
}

/** A write, and the one that undoes it. */
export const WRITES: readonly (readonly Request[])[] = [
  toggles("z", "ZADD @z 0 m12x 0 m27x", "ZREM @z m12x m27x"),
  toggles("s", "SADD @s m12x m27x", "SREM @s m12x m27x"),
  toggles("h", "HSET @h m12x 0 m27x 0", "HDEL @h m12x m27x"),
  [
    command("RPUSH @l x", ({ l }) => [[l.length + 1], { l: [...l, "x"] }]),
    command("RPOP @l", ({ l }) => [l.slice(-1), { l: l.slice(0, -1) }]),
  ],
  [command("MSET @a 1 @b 1", () => [["OK"], { pair: ["1", "1"] }]), command("DEL @a @b", ({ pair }) => [[pair.length], { pair: [] }])],
];

const SIZES = "local\tn={}for\ti=1,2\tdo\tn[i]=#redis.call('SMEMBERS','@s')end;n[3]=#redis.call('HKEYS','@h')return\tn";
const STORE_SIZE = "return\tredis.call('SET','@count',#redis.call('SDIFF','@s','@none'))";
const FAR_APART = `@a ${"@none ".repeat(8)}@b`;

export const READ_ALL: readonly Request[] = [
  command("ZRANGE @z 0 -1", ({ z }) => [z]),
  command("ZRANGE @copy 0 -1", ({ copy }) => [copy]),
  unordered("SMEMBERS @s", ({ s }) => [s]),
  unordered("HKEYS @h", ({ h }) => [h]),
  command("LRANGE @l 0 -1", ({ l }) => [l]),
  command(`MGET ${FAR_APART}`, ({ pair }) => [pair]),
  command("GET @count", ({ count }) => [count]),
];

export const REQUESTS: readonly Request[] = [
  ...READ_ALL,
  command(`EXISTS ${FAR_APART}`, ({ pair }) => [[pair.length]]),
  command(`SMISMEMBER @s m12x ${NAMES.join(" ")} m27x`, ({ s }) => [["m12x", ...NAMES, "m27x"].map((name) => Number(s.includes(name)))]),
  command(`HMGET @h m12x ${NAMES.join(" ")} m27x`, ({ h }) => [h.map(() => 0)]),
  command("LPOS @l x COUNT 0", ({ l }) => [l.flatMap((name, at) => (name === "x" ? at : []))]),
  command("SORT_RO @z ALPHA", ({ z }) => [z]),
  command("ZDIFF 2 @z @s", ({ z, s }) => [z.filter((name) => !s.includes(name))]),
  command("ZRANGESTORE @copy @z 0 -1", ({ z }) => [[z.length], { copy: z }]),
  command("COPY @z @copy REPLACE", ({ z }) => [[1], { copy: z }]),
  command(`EVAL_RO ${SIZES} 1 @s`, ({ s, h }) => [[s.length, s.length, h.length]]),
  command(`EVAL ${STORE_SIZE} 1 @count`, ({ s }) => [["OK"], { count: [String(s.length)] }]),
  {
    name: "MULTI",
    send: (call) => exec(call, "GET @a", "ZRANGE @z 0 -1", "GET @b"),
    model: ({ z, pair }) => [[...pair.slice(0, 1), ...z, ...pair.slice(1)]],
  },
  {
    name: "WATCH",
    async send(call) {
      await sendLine(call, "WATCH @s");
      const [size] = await sendLine(call, "SCARD @s");
      return [size!, ...(await exec(call, `SET @count ${size}`, "SCARD @s"))];
    },
    model: ({ s }, actual) => (actual.length === 1 ? [actual] : [[s.length, "OK", s.length], { count: [String(s.length)] }]),
  },
];

/** Whether some order explains all replies. In it, no request precedes one that was answered before it was sent. */
export function fitsOneOrder(clients: readonly (readonly Answered[])[]): boolean {
  const tried = new Set<string>();
  const fits = (state: State, done: readonly number[]): boolean => {
    if (tried.size === tried.add(JSON.stringify([state, done])).size) return false;
    const next = clients.map((history, client) => history[done[client]!]);
    const firstAnswerAt = Math.min(...next.map((one) => one?.answeredAt ?? Infinity));
    if (firstAnswerAt === Infinity) return true;
    return next.some((one, client) => {
      if (one === undefined || one.sentAt > firstAnswerAt) return false;
      const [reply, changes] = one.request.model(state, one.reply);
      return reply.join() === one.reply.join() && fits({ ...state, ...changes }, done.with(client, done[client]! + 1));
    });
  };
  return fits(
    START,
    clients.map(() => 0),
  );
}
