/** HTTP and Redis on one port: protocol detection, access control and isolation. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import test, { type ExecutionContext } from "ava";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { send, sendRaw } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { certificatesFor, clusterKeyFile, READ_TOKEN, secretFile, TOKEN_LINES, WRITE_TOKEN } from "../../support/secrets.ts";
import { compared, satisfying } from "../../support/explained.ts";

const PING = "*1\r\n$4\r\nPING\r\n";
const HTTP = "GET /ping HTTP/1.1\r\nhost: localhost\r\n";

interface RawClient {
  readonly socket: Socket;
  /** Sends the text, and returns the data received since then once it ends with `end`. */
  readonly roundTrip: (text: string, end?: string) => Promise<string>;
}

async function rawClient(t: ExecutionContext, socket: Socket, event = "connect"): Promise<RawClient> {
  let received = "";
  socket.on("data", (bytes: Buffer) => (received += bytes.toString("latin1"))).on("error", () => undefined);
  t.teardown(() => socket.destroy());
  await once(socket, event);
  return {
    socket,
    async roundTrip(text, end = "\r\n") {
      received = "";
      socket.write(text);
      await until(`an answer to ${JSON.stringify(text)}`, () => received.endsWith(end) || socket.destroyed);
      return received;
    },
  };
}

test.serial("one port serves HTTP, RESP and inline commands", async (t) => {
  const { port, url } = await startTestNode(t);
  const { roundTrip } = await rawClient(t, connect(port, "127.0.0.1"));
  t.is(await roundTrip(PING), "+PONG\r\n");
  t.is((await send(url, "GET", "/ping")).status, 200);
  t.is(await roundTrip("SET a 'b c'\r\n"), "+OK\r\n");
  t.is(await roundTrip("HELLO 3\r\nGET none\r\nGET a\r\n", "b c\r\n").then((text) => text.slice(text.indexOf("_"))), "_\r\n$3\r\nb c\r\n");
  t.is((await sendRaw(url, "GET a\r\nQUIT\r\n")).text, "$3\r\nb c\r\n+OK\r\n");
  for (const line of ["  SET a 1", "SET\ta\t1", "SET /a/b 1"]) t.is((await sendRaw(url, `${line}\nQUIT\n`)).text, "+OK\r\n+OK\r\n", line);
});

test.serial("CLIENT REPLY leaves out replies, and scans leave out values and scores", async (t) => {
  const { url } = await startTestNode(t);
  const repliesTo = async (lines: string) =>
    (await sendRaw(url, `${lines.replaceAll("; ", "\r\n")}\r\nQUIT\r\n`)).text.replaceAll("\r\n", " ").replace(/ \+OK $/, "");
  t.is(
    await repliesTo("CLIENT REPLY OFF; INCR n; NONSENSE; MULTI; INCR n; EXEC; CLIENT REPLY SKIP; GET n; CLIENT REPLY ON; INCR n"),
    "+OK :3",
  );
  t.is(await repliesTo("INCR n; CLIENT REPLY SKIP; INCR n; INCR n; CLIENT REPLY SKIP; CLIENT REPLY SKIP; GET n; GET n"), ":4 :6 $1 6");
  t.is(await repliesTo("CLIENT REPLY SKIP; SUBSCRIBE c"), "*3 $9 subscribe $1 c :1");
  t.regex(await repliesTo("CLIENT REPLY MAYBE"), /^-ERR syntax error/);
  t.is(await repliesTo("HSET h f v; HSCAN h 0 NOVALUES COUNT 5 MATCH f"), ":1 *2 $1 0 *1 $1 f");
  t.is(await repliesTo("ZADD z 1 m; ZSCAN z 0 MATCH m NOSCORES"), ":1 *2 $1 0 *1 $1 m");
  for (const line of ["HSCAN h 0 NOSCORES", "ZSCAN z 0 NOVALUES"]) t.regex(await repliesTo(line), /^-ERR syntax error/);
});

test.serial("pipelined writes fail individually and keep their order", async (t) => {
  const { port } = await startTestNode(t);
  const { roundTrip } = await rawClient(t, connect(port, "127.0.0.1"));
  const large = `*3\r\n$3\r\nSET\r\n$1\r\na\r\n$4096001\r\n${"x".repeat(4_096_001)}\r\n`;
  const set = (value: string): string => `*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n${value}\r\n`;
  const get = "*2\r\n$3\r\nGET\r\n$1\r\na\r\n";
  const replies = await roundTrip(
    `${set("1")}${large}${get}DEL a\r\n${set("2")}${set("3")}DEL a b\r\n${get}${set("4")}${get}PING\r\n`,
    "PONG\r\n",
  );
  t.deepEqual(
    replies.split("\r\n").map((line) => line.slice(0, 4)),
    ["+OK", "-ERR", "$1", "1", ":1", "+OK", "+OK", ":1", "$-1", "+OK", "$1", "4", "+PON", ""],
  );
});

test.serial("metrics count commands and connections", async (t) => {
  const { port, url } = await startTestNode(t);
  const { roundTrip } = await rawClient(t, connect(port, "127.0.0.1"));
  await roundTrip("SET a b\r\nGET a\r\nGET a\r\nPING\r\nNONSENSE\r\n", "supported commands\r\n");
  const { text } = await send(url, "GET", "/metrics");
  const metrics = text.split("\n").filter((line) => /^concord_redis_(?!limit_refusals_total.* 0$)/.test(line));
  t.deepEqual(metrics, [
    'concord_redis_commands_total{kind="read"} 2',
    'concord_redis_commands_total{kind="write"} 1',
    'concord_redis_commands_total{kind="other"} 2',
    "concord_redis_refused_total 1",
    "concord_redis_connections 1",
  ]);
});

test.serial("a client that stalls within a command is disconnected, and an idle one is not", async (t) => {
  const { port, lines } = await startTestNode(t, { idleMs: 5_000 });
  const [half, idle] = [await rawClient(t, connect(port, "127.0.0.1")), await rawClient(t, connect(port, "127.0.0.1"))];
  for (const { roundTrip } of [half, idle]) t.is(await roundTrip(PING), "+PONG\r\n");
  const closed = once(half.socket, "close");
  half.socket.write("*2\r\n$3\r\nGET\r\n$1");
  await closed;
  t.regex(lines.join(), /has not completed its command for 5 s/);
  t.is(await idle.roundTrip(PING), "+PONG\r\n");
});

test.serial("Redis commands in or after an HTTP body are not run, and garbage gets an HTTP error", async (t) => {
  const { url, kv } = await startTestNode(t);
  const command = "SET a b\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n";
  const post = `POST /store HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${command.length}\r\n\r\n${command}`;
  t.regex((await sendRaw(url, `${post}${command}`)).text, /^HTTP\/1.1 400 /);
  t.regex((await sendRaw(url, `${HTTP}\r\n${command}`)).text, /^HTTP\/1.1 200 [^]*\{"message":"pong"\}$/);
  for (const text of [`SET /a HTTP/1.1\r\n\r\n`, "HALLO\r\n", "\x00\x01\r\n"])
    t.regex((await sendRaw(url, text)).text, /^HTTP\/1.1 400 /, text);
  t.is(kv.get("a"), undefined);
});

test.serial("an HTTP request on a Redis connection closes it before the body is read", async (t) => {
  const { url, kv, lines } = await startTestNode(t);
  for (const line of ["POST / HTTP/1.1", "Host: localhost:8001"]) {
    await sendRaw(url, `PING\r\n${line}\r\n\r\nSET a b\r\n`);
    t.is(kv.get("a"), undefined);
  }
  t.regex(lines.join("\n"), /closed a Redis connection that sent HTTP/);
});

test.serial("a client that half-closes right after sending gets all its replies", async (t) => {
  const { port } = await startTestNode(t);
  const { socket, roundTrip } = await rawClient(t, connect({ port, host: "127.0.0.1", allowHalfOpen: true }));
  const answers = roundTrip("SET a b\r\nGET a\r\nINCR n\r\nGET n\r\n", "$1\r\n1\r\n");
  const closed = once(socket, "close");
  socket.end();
  t.is(await answers, "+OK\r\n$1\r\nb\r\n:1\r\n$1\r\n1\r\n");
  await closed;
});

test.serial("a closed connection is released even if the client keeps its side open", async (t) => {
  const { port, url } = await startTestNode(t);
  const { roundTrip } = await rawClient(t, connect({ port, host: "127.0.0.1", allowHalfOpen: true }));
  t.is(await roundTrip("QUIT\r\n"), "+OK\r\n");
  await until("it is gone", async () => /^concord_redis_connections 0$/m.test((await send(url, "GET", "/metrics")).text));
});

test.serial("a protocol error closes the connection with an error reply", async (t) => {
  const { url } = await startTestNode(t);
  t.is((await sendRaw(url, `${PING}*1\r\nPING\r\n`)).text, "+PONG\r\n-ERR Protocol error: expected '$', got 'P'\r\n");
});

test.serial("Redis uses the same tokens and roles as HTTP", async (t) => {
  const tokens = await secretFile(t, `${TOKEN_LINES}metrics a-token-for-metrics\n`);
  const { port } = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: tokens });
  const { roundTrip } = await rawClient(t, connect(port, "127.0.0.1"));
  t.regex(await roundTrip("AUTH a-token-for-metrics\r\n"), /^-WRONGPASS .*only for metrics/);
  t.regex(await roundTrip("GET a\r\n"), /^-NOAUTH /);
  t.regex(await roundTrip("PING\r\n"), /^-NOAUTH /);
  t.regex(await roundTrip("HELLO 3\r\n"), /^-NOAUTH /);
  t.regex(await roundTrip("AUTH a-token-of-nobody\r\n"), /^-WRONGPASS /);
  t.is(await roundTrip(`AUTH ${READ_TOKEN}\r\n`), "+OK\r\n");
  t.is(await roundTrip("GET a\r\n"), "$-1\r\n");
  t.regex(await roundTrip("CLIENT TRACKING ON\r\n"), /^-ERR .*clientSideCache.*DisableCache/);
  t.regex(await roundTrip("RESET\r\n"), /^-ERR .*new connection/);
  t.regex(await roundTrip("SET a b\r\n"), /^-NOPERM /);
  t.regex(await roundTrip("CLIENT KILL TYPE normal\r\n"), /^-NOPERM /);
  t.regex(await roundTrip(`HELLO 2 AUTH default ${WRITE_TOKEN}\r\n`), /^\*14\r\n/);
  t.is(await roundTrip("SET a b\r\n"), "+OK\r\n");
  const anonymous = await rawClient(t, connect(port, "127.0.0.1"));
  t.regex(
    await anonymous.roundTrip(`*2\r\n$4\r\nAUTH\r\n$${1024 * 1024}\r\n`),
    /^-ERR Protocol error: invalid bulk length: a command is limited to 16384 bytes/,
  );
});

test.serial("protocol detection also works over TLS", async (t) => {
  const certificates = await certificatesFor(t, ["localhost"]);
  const { port, kv } = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tls: certificates.paths("localhost") });
  const { roundTrip } = await rawClient(t, connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false }), "secureConnect");
  t.is(await roundTrip("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n"), "+OK\r\n");
  t.is(await roundTrip("GET a\r\n"), "$1\r\nb\r\n");
  t.is(kv.get("a")?.contentType, "text/plain; charset=utf-8");
});

test.serial("shutdown replies to accepted commands, and does not wait for idle clients", async (t) => {
  const inner = createMemoryStorage();
  let release: () => void = () => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  let isHeld = false;
  const storage = {
    ...inner,
    write: (batch: Parameters<typeof inner.write>[0]) => (isHeld ? released : Promise.resolve()).then(() => inner.write(batch)),
  };
  const node = await startTestNode(t, { storage });
  const [idle, busy] = [await rawClient(t, connect(node.port, "127.0.0.1")), await rawClient(t, connect(node.port, "127.0.0.1"))];
  t.is(await idle.roundTrip(PING), "+PONG\r\n");
  t.is(await busy.roundTrip(PING), "+PONG\r\n");
  const closed = once(idle.socket, "close");
  isHeld = true;
  const answer = busy.roundTrip("SET a b\r\n");
  await until("the write has arrived", () => busy.socket.bytesWritten > PING.length);
  await sleep(50);
  const stopped = node.stop();
  await closed;
  release();
  t.is(await answer, "+OK\r\n");
  await t.notThrowsAsync(stopped);
});

test.serial("unread replies stop the node from reading more commands", async (t) => {
  const { port, kv } = await startTestNode(t);
  await kv.write([{ key: "large", value: Buffer.alloc(1_000_000), contentType: "application/octet-stream" }]);
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  t.teardown(() => socket.destroy());
  socket.pause();
  const before = process.memoryUsage().arrayBuffers;
  socket.write("GET large\r\n".repeat(1_000));
  await once(socket, "readable");
  // Each round trip gives the node turns in which it could run more of the commands.
  for (let i = 0; i < 20; i++) t.is((await sendRaw(`http://127.0.0.1:${port}`, "PING\r\nQUIT\r\n")).text, "+PONG\r\n+OK\r\n");
  t.true(...compared(process.memoryUsage().arrayBuffers - before, "<", 100_000_000));
});

test.serial("a subscriber that does not read is disconnected, and the others get every message", async (t) => {
  const { port, lines } = await startTestNode(t);
  const [slow, quick] = [await rawClient(t, connect(port, "127.0.0.1")), await rawClient(t, connect(port, "127.0.0.1"))];
  for (const { roundTrip } of [slow, quick])
    t.is(await roundTrip("SUBSCRIBE a\r\n", ":1\r\n"), "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
  t.is(await quick.roundTrip("PING\r\n"), "*2\r\n$4\r\npong\r\n$0\r\n\r\n");
  t.regex(await quick.roundTrip("GET a\r\n"), /^-ERR Can't execute 'get'/);
  slow.socket.pause();
  let bytes = 0;
  quick.socket.on("data", (some: Buffer) => (bytes += some.length));
  const { roundTrip } = await rawClient(t, connect(port, "127.0.0.1"));
  const message = "x".repeat(1024 * 1024);
  let published = 0;
  for (let received = 2; received === 2; published++)
    received = Number((await roundTrip(`*3\r\n$7\r\nPUBLISH\r\n$1\r\na\r\n$${message.length}\r\n${message}\r\n`)).slice(1));
  t.regex(lines.join("\n"), /disconnected a subscriber: it has more than \d+ bytes of unread messages/);
  await until("the other has all", () => bytes > published * message.length);
});

longTest("channel names and patterns are limited, and a costly pattern does not fail the publisher", async (t) => {
  const { port } = await startTestNode(t);
  const [subscriber, publisher] = [await rawClient(t, connect(port, "127.0.0.1")), await rawClient(t, connect(port, "127.0.0.1"))];
  for (const line of [`SUBSCRIBE ${"a".repeat(2_049)}`, `PUBLISH ${"a".repeat(2_049)} hello`])
    t.regex(await publisher.roundTrip(`${line}\r\n`), /^-ERR the name of a channel is limited to 2048 bytes/);
  const patterns = Array.from({ length: 600 }, (_, i) => `PSUBSCRIBE *${"a".repeat(1_000)}${i}\r\n`);
  t.regex(await subscriber.roundTrip(`${patterns.join("")}PING end\r\n`, "end\r\n"), /-ERR the patterns of a client are limited/);
  t.is(await publisher.roundTrip(`PUBLISH ${"a".repeat(2_000)} hello\r\n`), ":0\r\n");
  t.is(await publisher.roundTrip(`PUBLISH ${"a".repeat(1_000)}7 hello\r\n`), ":1\r\n");
});

test.serial("partly written replies arrive whole and in order while other clients are served", async (t) => {
  const { port, kv } = await startTestNode(t);
  const values = ["a", "b", "c"].map((letter) => letter.repeat(70_001));
  await kv.write(values.map((value, i) => ({ key: String(i), value: Buffer.from(value), contentType: "text/plain" })));
  const get = (i: number): string => `*2\r\n$3\r\nGET\r\n$1\r\n${i}\r\n`;
  const answer = (i: number): string => `$70001\r\n${values[i]}\r\n`;
  const [slow, other] = [await rawClient(t, connect(port, "127.0.0.1")), await rawClient(t, connect(port, "127.0.0.1"))];
  await slow.roundTrip(PING);
  slow.socket.pause();
  const all = slow.roundTrip((get(0) + get(1)).repeat(100) + PING, "+PONG\r\n");
  for (let i = 0; i < 5; i++) t.true(...satisfying(await other.roundTrip(get(2), "c\r\n"), (text) => text === answer(2)));
  slow.socket.resume();
  t.true(...satisfying(await all, (text) => text === `${(answer(0) + answer(1)).repeat(100)}+PONG\r\n`));
});

test.serial("a partial command is not corrupted by the packets of other clients", async (t) => {
  const { port } = await startTestNode(t);
  const [one, other] = [await rawClient(t, connect(port, "127.0.0.1")), await rawClient(t, connect(port, "127.0.0.1"))];
  for (const { roundTrip } of [one, other]) await roundTrip(PING);
  await one.roundTrip(`${PING}*3\r\n$3\r\nSET\r\n$1\r\na\r\n$6\r\nabc`);
  await other.roundTrip(`SET b ${"x".repeat(100)}\r\n`);
  t.is(await one.roundTrip("def\r\n"), "+OK\r\n");
  t.is(await other.roundTrip("GET a\r\n"), "$6\r\nabcdef\r\n");
});
