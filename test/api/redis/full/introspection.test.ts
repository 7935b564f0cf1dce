/** COMMAND and CLIENT reply as a real redis-server does. */
import test, { type ExecutionContext } from "ava";
import { COMMANDS } from "../../../../lib/api/commands/commands.ts";
import { FACTS } from "../../../../lib/api/redis/introspection/facts.ts";
import { SESSION_COMMANDS } from "../../../../lib/api/redis/session.ts";
import { startTestNode } from "../../../support/nodes.ts";
import { startRing } from "../../../support/rings.ts";
import { waitFor } from "../../../support/wait.ts";
import { startRedisServer } from "../compare.ts";
import { connectLines, connectResp, itemsOf, type Resp, type Send } from "../resp-client.ts";
import { argumentsOf, formsOf } from "../usage-forms.ts";

const ALL = [...COMMANDS.values(), ...SESSION_COMMANDS];

/** Redis 7.2 lacks field expiry, and has SENTINEL only as a Sentinel. */
const NOT_IN_REDIS = /^(?:hsetex|hp?expire(?:at|time)?|hpersist|hp?ttl|sentinel)$/;

const FIELDS = ["name", "arity", "flags", "first", "last", "step", "categories", "tips", "keys"];

/** Debian 12 has Redis 7.0. This is what has changed since: whole commands, or single fields. */
const CHANGED_IN_7_2 = [
  /^(?:waitaof|client\|setinfo) /,
  /^(?:blpop|brpop|bzpopmin|bzpopmax|blmove|brpoplpush|wait) flags$/,
  /^(?:zrank|zrevrank|command\|getkeys) arity$/,
  /^(?:msetnx|scan|randomkey|client\|setname|config\|resetstat|latency\|reset|memory\|usage) tips$/,
  /^cluster\|(?:slots|shards) flags$/,
];

/** A ring has every command. */
async function connectBoth(t: ExecutionContext): Promise<readonly [redis: Send, node: Send]> {
  const [redisPort, [node]] = await Promise.all([startRedisServer(t), startRing(t, 1, () => ({ copies: 1 }))]);
  return [await connectResp(t, redisPort), await connectResp(t, node!.port)];
}

/** Sorts sets of words, and drops the remarks in key specifications. */
function textOf(reply: Resp | undefined): string {
  if (reply === undefined || typeof reply === "string") return String(reply);
  const items = reply.items.slice(reply.items[0] === "$notes" ? 2 : 0);
  const isWords = reply.type === "~" && items.every((item) => typeof item === "string");
  return `${reply.type}[${(isWords ? items.map(textOf).sort() : items.map(textOf)).join(" ")}]`;
}

/** The fields of each command and subcommand, under names such as `get arity`. */
function fieldsOf(commands: Resp): [string, string][] {
  return itemsOf(commands).flatMap((command) => {
    const row = itemsOf(command);
    const name = textOf(row[0]).slice(1);
    const own = FIELDS.map((field, at): [string, string] => [`${name} ${field}`, textOf(row[at])]);
    return [...own, [`${name} length`, String(row.length)] as [string, string], ...fieldsOf(row[9] ?? "")];
  });
}

test("COMMAND describes every command and subcommand as Redis does", async (t) => {
  const [redis, node] = await connectBoth(t);
  const isOlder = /redis_version:7\.0\./.test(textOf(await redis("INFO", "server")));
  for (const send of [redis, node]) await send("HELLO", "3");
  const expected = new Map(fieldsOf(await redis("COMMAND")));
  const actual = fieldsOf(await node("COMMAND"));
  const isExcused = (field: string): boolean =>
    NOT_IN_REDIS.test(field.split(" ")[0]!) || (isOlder && CHANGED_IN_7_2.some((changed) => changed.test(field)));
  const wrong = actual.filter(([field, text]) => expected.get(field) !== text && !isExcused(field));
  t.deepEqual(
    wrong.map(([field, text]) => `${field}: ${text}, not ${expected.get(field)}`),
    [],
    "see lib/api/redis/introspection/facts.ts",
  );

  const names = actual.filter(([field]) => field.endsWith(" name")).map(([, name]) => name);
  t.deepEqual(itemsOf(await node("COMMAND", "LIST")), names);
  t.is(await node("COMMAND", "COUNT"), `:${ALL.length}`);
  t.deepEqual(
    ALL.filter(({ name }) => !FACTS.has(name)),
    [],
  );
  for (const { name } of ALL.filter((one) => !NOT_IN_REDIS.test(one.name.toLowerCase()) && one.name !== "WAITAOF")) {
    const groupIn = (docs: Resp): string | undefined => /\$group (\S+?)[ \]]/.exec(textOf(docs))?.[1];
    t.is(groupIn(await node("COMMAND", "DOCS", name)), groupIn(await redis("COMMAND", "DOCS", name)), name);
  }
});

test("COMMAND GETKEYS finds the keys that Redis finds, in every form of every command", async (t) => {
  const [redis, node] = await connectBoth(t);
  const lines = [...COMMANDS.values()]
    .filter(({ name }) => !NOT_IN_REDIS.test(name.toLowerCase()))
    .flatMap(({ name, usage }) =>
      formsOf(usage).map((form) => [name, ...argumentsOf(name, form, { key: "k", word: "w", number: "1", repeats: 2 })]),
    )
    // Redis refuses to look at a command without arguments, and at PFMERGE without a source.
    .filter((words) => words.length > (words[0] === "PFMERGE" ? 2 : 1))
    // Redis 7.0 lacks this option.
    .filter((words) => !words.includes("WITHSCORE"))
    .map((words) => words.map((word, at) => (word === "k" ? `k${at}` : word)));
  const others = [
    "WATCH a b",
    "EVAL s 2 a b c",
    "EVAL s 3 a",
    "GET a b",
    "NONSENSE a",
    "PING a",
    "ZUNION 0 a",
    "LMPOP x a LEFT",
    "ZUNION 3 a b",
    "SORT a STORE b STORE c",
  ];
  for (const words of [...lines, ...others.map((line) => line.split(" "))])
    t.deepEqual(await node("COMMAND", "GETKEYS", ...words), await redis("COMMAND", "GETKEYS", ...words), words.join(" "));
  for (const line of ["INFO get nonsense client|id", "LIST FILTERBY PATTERN GETR*", "LIST FILTERBY MODULE x", "DOCS nonsense"])
    t.deepEqual(await node("COMMAND", ...line.split(" ")), await redis("COMMAND", ...line.split(" ")), line);
  t.deepEqual(itemsOf(await node("COMMAND", "LIST", "FILTERBY", "ACLCAT", "hyperloglog")), ["$pfadd", "$pfcount", "$pfmerge"]);
});

for (const server of ["redis-server", "a node"]) {
  test(`${server} lists and kills clients by their type, id and address`, async (t) => {
    const port = server === "a node" ? (await startTestNode(t)).port : await startRedisServer(t);
    const send = await connectLines(t, port);
    // A node notices a client at its first command.
    await send("PING");
    const named = async (name: string) => {
      const client = await connectLines(t, port);
      await client(`CLIENT SETNAME ${name}`);
      const [, id, address] = /id=(\d+) addr=(\S+)/.exec(await client("CLIENT INFO"))!;
      return { send: client, id, address };
    };
    const [subscriber, waiter, queuer] = [await named("subscriber"), await named("waiter"), await named("queuer")];
    const listed = async (filter: string, field: string): Promise<string[]> =>
      [...(await send(`CLIENT LIST${filter}`)).matchAll(new RegExp(` ${field}=(\\S*)`, "g"))].map(([, value]) => value!);
    await subscriber.send("SUBSCRIBE news");
    await Promise.all([queuer.send("MULTI"), queuer.send("GET a")]);
    const waiting = t.throwsAsync(waiter.send("BLPOP list 0"), { message: /closed/ });
    await waitFor("the pop to wait", async () => (await listed("", "flags")).join() === "N,P,b,x");
    t.deepEqual(await listed(" TYPE normal", "name"), ["", "waiter", "queuer"]);
    t.deepEqual(await listed(" TYPE pubsub", "name"), ["subscriber"]);
    t.deepEqual((await listed("", "cmd")).slice(1), ["subscribe", "blpop", "get"]);
    t.deepEqual(await listed(" TYPE replica", "name"), []);
    t.deepEqual(await listed(` ID ${waiter.id} ${queuer.id} 999`, "multi"), ["-1", "1"]);
    for (const line of [
      "LIST TYPE x",
      "LIST x",
      "KILL ID 0",
      "KILL TYPE x",
      "KILL x y",
      "KILL SKIPME x",
      "KILL USER x",
      "KILL 127.0.0.1:1",
    ])
      t.regex(await send(`CLIENT ${line}`), /^-ERR /, line);

    t.is(await send(`CLIENT KILL ID ${waiter.id} TYPE pubsub`), ":0");
    t.is(await send(`CLIENT KILL ID ${waiter.id}`), ":1");
    await waiting;
    t.deepEqual([await send("RPUSH list a"), await send("LLEN list")], [":1", ":1"]);
    t.is(await send(`CLIENT KILL ${queuer.address}`), "+OK");
    t.deepEqual([await send("CLIENT KILL TYPE normal"), await send("CLIENT KILL USER default")], [":0", ":1"]);
    t.deepEqual(await listed("", "name"), [""]);
    t.is(await send("CLIENT KILL TYPE normal SKIPME no"), ":1");
    await t.throwsAsync(send("PING"), { message: /closed/ });
  });
}

test("a command that is left out says so", async (t) => {
  const send = await connectLines(t, (await startTestNode(t)).port);
  for (const name of ["GEOADD", "GEORADIUS_RO", "FUNCTION", "FCALL", "ACL", "DUMP", "RESTORE"])
    t.regex(await send(`${name} a`), new RegExp(`^-ERR ${name} is not supported: .* left out: `));
});
