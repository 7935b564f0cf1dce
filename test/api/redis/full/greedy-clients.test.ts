/** No Redis client can end a node or keep the others waiting. The node is a process with a cap on its memory. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { finished } from "node:stream/promises";
import type { ExecutionContext } from "ava";
import { COMMANDS } from "../../../../lib/api/commands/commands.ts";
import { CLUSTER_COMMANDS } from "../../../../lib/api/redis/cluster.ts";
import { SESSION_COMMANDS } from "../../../../lib/api/redis/session.ts";
import { REPLY_BYTES_MAX } from "../../../../lib/core/interface/reply-budget.ts";
import { testOnLinux } from "../../../support/linux.ts";
import { freePort } from "../../../support/ports.ts";
import { NodeProcess } from "../../../support/processes.ts";
import { waitFor } from "../../../support/wait.ts";
import { connectResp, itemsOf, type Send } from "../resp-client.ts";
import { argumentsOf, formsOf, type Filling } from "../usage-forms.ts";

/**
 * The data segment includes buffers and garbage, which a limit on the heap would miss. Only Linux counts them so. A node that runs scripts
 * has reserved about 1 GB of it without using that.
 */
const CAPPED = ["sh", "-c", 'ulimit -d 2000000 && exec "$@"', "sh"];

const LARGE = "x".repeat(500_000);

/** This many large values are three times what the cap leaves. */
const REPEATS = 6_000;

/** Each holds a large value. The field `f` leads to it with a short request. */
const KEYS: Readonly<Record<string, readonly string[]>> = {
  string: ["SET", LARGE],
  hash: ["HSET", "f", LARGE],
  set: ["SADD", LARGE],
  zset: ["ZADD", "1", LARGE],
  list: ["RPUSH", LARGE],
  stream: ["XADD", "1", "f", LARGE],
  hyperloglog: ["PFADD", LARGE],
};

const ORDINARY = { word: "f", number: "1", repeats: 1 };

const EXTREMES: readonly Omit<Filling, "key">[] = [
  { ...ORDINARY, word: LARGE },
  { ...ORDINARY, repeats: REPEATS },
  { ...ORDINARY, number: String(Number.MAX_SAFE_INTEGER) },
  { ...ORDINARY, number: String(-REPEATS) },
];

const OVER_BUDGET = /^-ERR one request can read or return at most/;

async function startNode(t: ExecutionContext): Promise<{ readonly node: NodeProcess; readonly other: Send }> {
  const node = await new NodeProcess(t, await freePort(), {}).start({ wrap: CAPPED });
  const other = await connectResp(t, node.port);
  for (const key of Object.keys(KEYS)) await fill(other, key);
  return { node, other };
}

function fill(send: Send, key: string): Promise<unknown> {
  const [name, ...args] = KEYS[key]!;
  const filled = [send("DEL", key, "other"), send(name!, key, ...args)];
  // The group and the consumer `f` have the record pending.
  if (key === "stream") filled.push(send("XGROUP", "CREATE", key, "f", "0"), send("XCLAIM", key, "f", "f", "0", "1", "FORCE", "JUSTID"));
  return Promise.all(filled);
}

function encode(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

/** Sends the text, and reads nothing. */
async function sendUnread({ port }: NodeProcess, text: string): Promise<Socket> {
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  await once(socket, "connect");
  socket.write(text, "latin1");
  return socket;
}

/** The reply is read only after another client has been served. */
async function exchange(
  node: NodeProcess,
  other: Send,
  words: readonly string[],
): Promise<{ readonly head: string; readonly bytes: number }> {
  const socket = await sendUnread(node, `${encode(words)}QUIT\r\n`);
  await other("PING");
  let [head, bytes] = ["", 0];
  socket.on("data", (chunk: Buffer) => {
    head ||= chunk.toString("latin1", 0, 120);
    bytes += chunk.length;
  });
  await finished(socket);
  return { head, bytes };
}

async function callsOf(send: Send, name: string): Promise<number> {
  const info = (await send("INFO", "commandstats")) as string;
  return Number(new RegExp(`cmdstat_${name.toLowerCase()}:calls=(\\d+)`).exec(info)?.[1] ?? 0);
}

/** A client that repeats a large read without reading is stopped by the socket's buffers. Returns how many of its commands ran. */
async function callsWithoutReading(node: NodeProcess, other: Send, words: readonly string[]): Promise<number> {
  const before = await callsOf(other, words[0]!);
  const socket = await sendUnread(node, encode(words).repeat(REPEATS));
  let last = before;
  const calls = await waitFor("the node to stop running the commands", async () => {
    const [previous, now] = [last, (last = await callsOf(other, words[0]!))];
    return now > before && now === previous && now - before;
  });
  socket.destroy();
  return calls;
}

/** These errors show that a command has understood its arguments. */
const EXPECTED_ERRORS =
  /NOSCRIPT|without MULTI|without any password|index out of range|not an integer|not a (valid )?float|into double|needs a primary|BUSYGROUP/;

testOnLinux("every command survives large values, many arguments, extreme counts and a client that does not read", async (t) => {
  const { node, other } = await startNode(t);
  const sessionCommands = SESSION_COMMANDS.filter((command) => !CLUSTER_COMMANDS.includes(command));
  const refused = new Set<string>();
  const misfits: string[] = [];
  for (const { name, usage } of [...COMMANDS.values(), ...sessionCommands]) {
    const effect = COMMANDS.get(name)?.effect ?? "read";
    const run = async (form: string, filling: Filling): Promise<{ readonly head: string; readonly bytes: number }> => {
      const reply = await exchange(node, other, [name, ...argumentsOf(name, form, filling)]);
      const what = `${name} ${form} on the ${filling.key}: ${reply.head || node.lines.slice(-20).join("\n")}`;
      t.true(reply.bytes > 0 && reply.bytes < REPLY_BYTES_MAX && !reply.head.includes("internal error"), what);
      if (OVER_BUDGET.test(reply.head)) refused.add(name);
      if (effect !== "read" && !reply.head.startsWith("-"))
        for (const key of name.startsWith("FLUSH") ? Object.keys(KEYS) : [filling.key]) await fill(other, key);
      return reply;
    };
    const forms = formsOf(usage);
    let key: string | undefined;
    for (const tried of Object.keys(KEYS)) {
      const { head, bytes } = await run(forms[0]!, { ...ORDINARY, key: tried });
      if (head.startsWith("-WRONGTYPE")) continue;
      key = tried;
      if (head.startsWith("-") && !EXPECTED_ERRORS.test(head)) misfits.push(`${name} ${forms[0]}: ${head}`);
      if (effect === "read" && bytes > LARGE.length)
        t.true((await callsWithoutReading(node, other, [name, ...argumentsOf(name, forms[0]!, { ...ORDINARY, key })])) < 200, name);
      break;
    }
    t.truthy(key, `${name} needs a key of another type`);
    const tried = new Set<string>();
    for (const form of forms) {
      for (const filling of EXTREMES.map((extreme) => ({ ...extreme, key: key! }))) {
        const words = argumentsOf(name, form, filling).map((word) => word.slice(0, 20));
        if (tried.size < tried.add(words.join()).size) await run(form, filling);
      }
    }
  }
  t.deepEqual(misfits, []);
  const repeating = ["MGET", "HMGET", "SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER", "SUNION", "SINTERSTORE", "ZUNIONSTORE", "ZINTERCARD"];
  t.deepEqual(
    repeating.filter((name) => !refused.has(name)),
    [],
  );
  t.is(await other("STRLEN", "string"), `:${LARGE.length}`);
});

testOnLinux("a transaction or a script that reads too much is refused whole, and its connection goes on", async (t) => {
  const { other: send } = await startNode(t);
  const transactions = [
    Array.from({ length: REPEATS }, () => ["GET", "string"]),
    Array.from({ length: REPEATS }, () => ["GETEX", "string"]),
    [["SRANDMEMBER", "set", String(-REPEATS)]],
    [["SORT", "list", "ALPHA", ...Array.from({ length: REPEATS }, () => ["GET", "#"]).flat()]],
  ];
  for (const commands of transactions) {
    await Promise.all([["MULTI"], ...commands, ["DEL", "set"]].map((words) => send(...words)));
    t.regex((await send("EXEC")) as string, OVER_BUDGET);
  }
  const script = `redis.call('DEL', 'hash') return redis.pcall('SRANDMEMBER', 'set', ${-REPEATS})`;
  t.regex((await send("EVAL", script, "0")) as string, OVER_BUDGET);
  t.is(await send("EXISTS", "set", "hash"), ":2");

  await send("MULTI");
  const queued = await Promise.all(Array.from({ length: 15 }, () => send("ECHO", LARGE.repeat(19))));
  t.regex(queued.at(-1) as string, /^-ERR the commands and watched keys of a transaction are limited/);
  t.regex((await send("EXEC")) as string, /^-EXECABORT/);
});

testOnLinux("of many clients that leave large replies unread, those that hold the most are disconnected", async (t) => {
  const { node, other } = await startNode(t);
  const [clients, repeats] = [32, 100];
  const sockets = await Promise.all(Array.from({ length: clients }, () => sendUnread(node, `SRANDMEMBER set -${repeats}\r\n`)));
  t.teardown(() => sockets.forEach((socket) => socket.destroy()));
  await waitFor("all commands to run", async () => (await callsOf(other, "SRANDMEMBER")) === clients, { nodes: [node] });
  const left = Number(/connected_clients:(\d+)/.exec((await other("INFO", "clients")) as string)![1]) - 1;
  t.true(left * repeats * LARGE.length <= 256 * 1024 * 1024, `${left} are left`);
  t.deepEqual(itemsOf(await other("MGET", "string", "string")), [`$${LARGE}`, `$${LARGE}`]);
});

testOnLinux("another client is served between the slow commands of a pipeline, a group commit and a transaction", async (t) => {
  const { node, other } = await startNode(t);
  await other("SADD", "wide", ...Array.from({ length: 15_000 }, (_, i) => `${i}`));
  const reads = "SINTERCARD 1 wide\r\n".repeat(24);
  for (const slow of [reads, "SORT wide LIMIT 0 1\r\n".repeat(24), `MULTI\r\n${reads}EXEC\r\n`]) {
    await other("SET", "state", "before");
    const socket = await sendUnread(node, `SET state during\r\n${slow}SET state after\r\n`);
    // A reply that arrives during the slow commands shows that they have paused.
    let turns = 0;
    for (let state: unknown; state !== "$after"; turns += Number(state === "$during")) state = await other("GET", "state");
    socket.destroy();
    t.true(turns > 4, `${turns} turns during ${slow.slice(0, 10)}`);
  }
});

/** As redis-py does: reads nothing until all is sent. Returns the number of bytes received, and the last of them. */
async function sendThenRead(node: NodeProcess, text: string, repeats: number): Promise<{ readonly bytes: number; readonly tail: string }> {
  const socket = await sendUnread(node, "");
  const part = Buffer.from(text);
  for (let left = repeats; left > 0; left--) await new Promise((resolve) => socket.write(part, resolve));
  let [bytes, tail] = [0, ""];
  for await (const chunk of socket.end() as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    tail = (tail + String(chunk.subarray(-300))).slice(-300);
  }
  return { bytes, tail };
}

testOnLinux("a pipeline may be sent whole before its replies are read, and ends with an error past the limit", async (t) => {
  const { node, other } = await startNode(t);
  const pair = encode(["SET", "string", LARGE]) + encode(["GET", "string"]);
  t.is((await sendThenRead(node, pair, 100)).bytes, 100 * `+OK\r\n$${LARGE.length}\r\n${LARGE}\r\n`.length);
  t.regex((await sendThenRead(node, pair, REPEATS)).tail, /\r\n-ERR this command and all later ones were discarded: .*\r\n$/);
  await waitFor("the log", () => node.lines.some((line) => line.includes("disconnected a Redis client: all clients hold more")));
  t.is(await other("PING"), "+PONG");
});
