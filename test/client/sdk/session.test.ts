/** Session guarantees: read-your-writes and monotonic reads, on any node. */
import test from "ava";
import { ClientError, type Session } from "../../../lib/client/sdk/connect.ts";
import { startQuietPair, startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { bodyOf, problem, startStub } from "./support.ts";

/** Resumes the session with a client for another node. */
function resumeAt<S extends Session>(session: S, url: string): Session {
  return connect(url).session(session.save());
}

test("a session reads its write on a node that has not received it yet", async (t) => {
  const [first, second] = await startQuietPair(t);
  // Stored on the first node and not pushed.
  await first.kv.write([{ key: "k", value: Buffer.from("1") }], { local: true });
  const here = connect(first.url).session();
  t.is(await here.get("k"), 1);
  t.is(await connect(second.url).get("k"), undefined, "without a session the second node returns its local state");
  const there = resumeAt(here, second.url);
  t.is(await there.get("k"), 1);
  await there.put("k", 2);
  t.is(await resumeAt(there, first.url).get("k"), 2);
});

test("a session's delete stays visible on a node that still has the value", async (t) => {
  const [first, second] = await startQuietPair(t);
  await first.kv.write([{ key: "k", value: Buffer.from("1") }], { copies: 2 });
  const { token } = first.kv.get("k")!;
  await first.kv.write([{ key: "k", value: undefined, token }], { local: true });
  const receipt = await first.kv.write([{ key: "k2", value: Buffer.from("1") }], { local: true });
  t.truthy(receipt);
  const here = connect(second.url).session();
  t.is(await here.get("k"), 1);
  const there = resumeAt(here, first.url);
  t.is(await there.get("k"), undefined);
  const state = there.save();
  t.like(state, { k: { gone: true } });
  // From now on the second node is isolated with its stale value, and does not report being behind.
  await first.stop();
  const back = connect(second.url).session(state);
  const found = await back.get("k").catch((error: ClientError) => error.code);
  t.true(found === "behind" || found === undefined, String(found));
});

test("a node that cannot catch up rejects with behind, and the client tries another", async (t) => {
  const [first, second] = [await startTestNode(t), await startTestNode(t)];
  const here = connect(first.url).session();
  await here.put("k", 1);
  await t.throwsAsync(resumeAt(here, second.url).get("k"), { instanceOf: ClientError, code: "behind" });
  const both = connect({ nodes: [second.url, first.url] }).session(here.save());
  t.is(await both.get("k"), 1);
});

test("before a write that cannot carry a token, the node catches up with the session", async (t) => {
  const [first, second] = [await startTestNode(t), await startTestNode(t)];
  const here = connect(first.url).session();
  const { etag } = await here.put("k", 1);
  const there = resumeAt(here, second.url);
  for (const write of [
    () => there.touch("k", 1_000),
    () => there.put("k", 2, { ifAbsent: true }),
    () => there.delete("k", { ifMatch: etag! }),
    () => there.increment("k"),
  ]) {
    const error = await t.throwsAsync(write(), { instanceOf: ClientError, code: "behind" });
    t.false(error.mayBeStored);
  }
  t.is(second.kv.get("k"), undefined);
  const both = connect({ nodes: [second.url, first.url] }).session(here.save());
  await both.put("k", 2, { ifMatch: etag! });
  t.true(await both.touch("k", 60_000));
  t.is(await both.get("k"), 2);
});

test("a session's writes replace the values it has seen, and keep the others as siblings", async (t) => {
  const node = await startTestNode(t);
  const session = connect(node.url).session();
  await session.put("k", 1);
  await connect(node.url).put("k", "from another client");
  await session.put("k", 2);
  t.like(await session.read("k"), { value: 2, siblings: 2 });
  await session.put("k", 3);
  t.like(await connect(node.url).siblings("k"), [{ value: 3 }, { value: "from another client" }]);
  t.like(await session.read("k"), { value: 3, siblings: 2 });
  await connect(node.url).put("k", "from another client");
  await session.batch([{ op: "put", key: "k", value: 4 }]);
  t.like(await session.read("k"), { value: 4, siblings: 2 });
});

test("a session serializes calls for one key, but not for different keys", async (t) => {
  const requests: string[] = [];
  const held: (() => void)[] = [];
  const url = await startStub(t, (incoming, outgoing) => {
    void bodyOf(incoming).then(() => {
      requests.push(`${incoming.method} ${incoming.url} ${String(incoming.headers["concord-token"])}`);
      const answer = () =>
        outgoing
          .writeHead(200, { "content-type": "application/json", "concord-token": `t${requests.length}` })
          .end(`{"key":"k","copies":1}`);
      if (incoming.url === "/v1/kv/slow") held.push(answer);
      else answer();
    });
  });
  const session = connect(url).session();
  const slow = [session.put("slow", 1), session.get("slow")];
  await until("the first call has arrived", () => held.length === 1);
  await session.put("quick", 1);
  await session.get("quick");
  t.deepEqual(
    requests.filter((line) => line.includes("slow")),
    ["PUT /v1/kv/slow undefined"],
  );
  held[0]!();
  await until("the second call follows", () => held.length === 2);
  t.regex(requests.at(-1)!, /^GET \/v1\/kv\/slow t\d$/);
  held[1]!();
  await Promise.all(slow);
});

test("a response with the token of a key known to be gone is treated as stale", async (t) => {
  let isGone = false;
  const old = await startStub(t, (_, outgoing) => {
    if (isGone) outgoing.writeHead(404).end(problem("key-not-found", 404));
    else outgoing.writeHead(200, { "content-type": "application/json", "concord-token": "abc" }).end("1");
  });
  const session = connect(old).session();
  t.is(await session.get("k"), 1);
  isGone = true;
  t.is(await session.get("k"), undefined);
  isGone = false;
  await t.throwsAsync(session.get("k"), { instanceOf: ClientError, code: "behind" });
  t.is(await connect(old).get("k"), 1);
});

test("a failed call does not block the calls queued behind it", async (t) => {
  const session = connect({ nodes: [await startStub(t, (incoming) => incoming.socket.destroy())] }).session();
  const results = await Promise.allSettled([session.put("k", 1), session.put("k", 2), session.get("k")]);
  t.deepEqual(
    results.map(({ status }) => status),
    ["rejected", "rejected", "rejected"],
  );
});

test("keys that cannot appear in a URL have the same guarantees, in single-key and multi-key calls", async (t) => {
  const [first, second] = await startQuietPair(t);
  for (const key of ["a\nb", "."]) {
    // Stored on the first node and not pushed.
    await first.kv.write([{ key, value: Buffer.from("1") }], { local: true });
    const here = connect(first.url).session();
    t.is(await here.get(key), 1);
    t.is(await connect(second.url).get(key), undefined);
    const there = resumeAt(here, second.url);
    t.deepEqual(await there.getMany([key, "none"]), [1, undefined]);
    t.is((await there.increment(key)).value, 2);
    t.true(await there.touch(key, 60_000));
    await there.put(key, "x");
    t.is(await resumeAt(there, first.url).get(key), "x");
    t.true(await there.delete(key));
    t.is(await resumeAt(there, first.url).get(key), undefined);
  }
});

test("before a batch operation that cannot carry a token, the node catches up with the session", async (t) => {
  const [first, second] = [await startTestNode(t), await startTestNode(t)];
  const here = connect(first.url).session();
  await here.put("k", 1);
  for (const operation of [
    { op: "touch", key: "k" },
    { op: "increment", key: "k" },
    { op: "put", key: "k", value: 2, ifAbsent: true },
  ] as const) {
    const error = await t.throwsAsync(resumeAt(here, second.url).batch([operation]), { instanceOf: ClientError, code: "behind" });
    t.false(error.mayBeStored);
  }
  t.is(second.kv.get("k"), undefined);
});
