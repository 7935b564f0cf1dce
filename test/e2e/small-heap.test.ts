/** A node with a small heap answers floods with waits or refusals, and keeps running. */
import { once } from "node:events";
import { connect, type ClientHttp2Session } from "node:http2";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";

async function startSmall(t: ExecutionContext): Promise<NodeProcess> {
  const node = new NodeProcess(t, await freePort(), { folder: await temporaryFolder(t) });
  return node.start({ wrap: ["env", "NODE_OPTIONS=--max-old-space-size=160 --max-semi-space-size=8"] });
}

/** Each has heard its limit on streams. */
async function connectAll(t: ExecutionContext, { url }: NodeProcess, count: number): Promise<ClientHttp2Session[]> {
  const sessions: ClientHttp2Session[] = [];
  t.teardown(() => sessions.forEach((session) => session.destroy()));
  while (sessions.length < count) {
    sessions.push(connect(url));
    await once(sessions.at(-1)!, "remoteSettings");
  }
  return sessions;
}

async function put(session: ClientHttp2Session, key: string): Promise<string> {
  const stream = session.request({ ":method": "PUT", ":path": `/v1/kv/${key}` }).end("1");
  const [headers] = await once(stream, "response");
  return `${headers[":status"]} ${(await stream.toArray()).join("")}`;
}

test.serial("150 HTTP/2 connections send a hundred writes each, and all are stored", async (t) => {
  const node = await startSmall(t);
  const sessions = await connectAll(t, node, 150);
  const replies = await Promise.all(sessions.flatMap((session, at) => Array.from({ length: 100 }, (_, n) => put(session, `${at}-${n}`))));
  t.deepEqual(
    replies.filter((reply) => !reply.startsWith("200 ")),
    [],
  );
  t.is((await node.status())?.keys, replies.length);
});

test.serial("a late HTTP/2 connection has room for a watch, gets more when it is busy, and is refused beyond a thousand", async (t) => {
  const sessions = await connectAll(t, await startSmall(t), 1_001);
  const [first, late, excess] = [sessions[0]!, sessions.at(-2)!, sessions.at(-1)!];
  t.deepEqual([first.remoteSettings.maxConcurrentStreams, late.remoteSettings.maxConcurrentStreams], [100, 2]);
  const watch = late.request({ ":path": "/v1/watch" }).on("error", () => undefined);
  await once(watch, "response");
  t.regex(await put(late, "k"), /^200 /);
  t.is(late.remoteSettings.maxConcurrentStreams, 4);
  t.regex(await put(excess, "k"), /^503 .*memory allows only 1000 HTTP\/2 connections/);
});

test.serial("a transaction of 120 MB is refused whole", async (t) => {
  const node = await startSmall(t);
  const redis = new Redis({ port: node.port, host: "localhost" });
  t.teardown(() => redis.disconnect());
  const value = Buffer.alloc(1_000_000, "x");
  const multi = redis.multi(Array.from({ length: 120 }, (_, at) => ["set", `k${at}`, value]));
  const error = await t.throwsAsync<Error & { previousErrors: Error[] }>(multi.exec(), { message: /^EXECABORT/ });
  t.regex(error.previousErrors[0]!.message, /limited to 25165824 bytes/);
  t.is(await redis.dbsize(), 0);
});

test.serial("short commands that create much are refused before they change anything, and smaller ones work", async (t) => {
  const node = await startSmall(t);
  const redis = new Redis({ port: node.port, host: "localhost" });
  t.teardown(() => redis.disconnect());
  const setBits = (count: number) => redis.multi(Array.from({ length: count }, (_, at) => ["setbit", `b${at}`, 32e6, 1])).exec();
  const tooManyBytes = { message: /limited to 25165824 bytes of new values/ };
  await t.throwsAsync(setBits(100), tooManyBytes);
  await t.throwsAsync(redis.eval("for i = 1, 100 do redis.call('setbit', 's' .. i, 32000000, 1) end", 0), tooManyBytes);
  for (let part = 0; part < 6; part++)
    await redis.sadd(
      "set",
      Array.from({ length: 5_000 }, (_, at) => `${part}-${at}`),
    );
  const tooManyMembers = { message: /(?:over|at most) 2\d000 members/ };
  await t.throwsAsync(redis.rename("set", "other"), tooManyMembers);
  await t.throwsAsync(redis.multi().sunionstore("other", "set").del("set").exec(), tooManyMembers);
  await t.throwsAsync(redis.zunionstore("other", 1, "set"), tooManyMembers);
  await t.throwsAsync(redis.sort("set", "ALPHA", "STORE", "other"), tooManyMembers);
  t.deepEqual([await redis.keys("*"), await redis.scard("set")], [["set"], 30_000]);
  t.is((await setBits(3))!.length, 3);
  await redis.spop("set", 10_000);
  t.is(await redis.copy("set", "other"), 1);
});
