/** Mirrors on real nodes: loading, updating, failover and closing. */
import test from "ava";
import { ClientError, type Mirror } from "../../../lib/client/sdk/connect.ts";
import type { Fetch } from "../../../lib/client/sdk/node-request.ts";
import { startCluster, startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { CLOSED_URL, startWithRevocableToken } from "./support.ts";
import { compared, related } from "../../support/explained.ts";

function shown(mirror: Mirror<unknown>): Record<string, unknown> {
  return Object.fromEntries([...mirror].sort());
}

test("a mirror loads the existing keys and follows changes", async (t) => {
  const node = await startTestNode(t, { valueBytesMax: 2_000_000 });
  const store = connect(node.url);
  await store.put("flag/a", true);
  await store.put("other", 1);
  const mirror = store.mirror({ prefix: "flag/" });
  t.is(mirror.state, "connecting");
  await mirror.ready;
  t.deepEqual([mirror.state, mirror.size, mirror.get("flag/a"), mirror.has("other")], ["live", 1, true, false]);
  let calls = 0;
  const stop = mirror.subscribe(() => calls++);
  await store.put("flag/b", { on: 1 });
  await store.delete("flag/a");
  await store.put("flag/c", 3, { ttlMs: 300 });
  const large = "x".repeat(1_100_000);
  await store.put("flag/large", large);
  await until("all is shown", () => mirror.has("flag/large") && !mirror.has("flag/c"), [node]);
  t.deepEqual(shown(mirror), { "flag/b": { on: 1 }, "flag/large": large });
  t.deepEqual(
    [...mirror.keys()],
    [...mirror.entries()].map(([key]) => key),
  );
  const each: unknown[] = [];
  mirror.forEach((value, key, map) => each.push([key, value, map === mirror]));
  t.deepEqual(each[0], ["flag/b", { on: 1 }, true]);
  t.true(...compared(calls, ">", 0));
  stop();
  calls = 0;
  await store.put("flag/b", 2);
  await until("the last is shown", () => mirror.get("flag/b") === 2);
  t.is(calls, 0);
  mirror.close();
  t.deepEqual([mirror.state, mirror.failure, mirror.get("flag/b")], ["closed", undefined, 2]);
});

test("a mirror keeps its contents and reports its state during a failover", async (t) => {
  const [first, second] = await startCluster(t, 2);
  const nodes = [first!, second!];
  await connect(first!.url).put("k1", 1);
  await until("both hold it", async () => (await connect(second!.url).get("k1")) === 1, nodes);
  const mirror = connect({ nodes: nodes.map(({ url }) => url) }).mirror<number>();
  await mirror.ready;
  const seen = new Set<string>();
  const sizes = new Set<number>();
  mirror.subscribe(() => {
    seen.add(mirror.state);
    sizes.add(mirror.size);
  });
  await first!.stop();
  await connect(second!.url).put("k2", 2);
  await until("it follows the second", () => mirror.get("k2") === 2 && mirror.state === "live", [second!]);
  t.true(...related(seen, "has", "reconnecting"));
  t.false(...related(sizes, "has", 0));
  mirror.close();
});

test("a permanent load error closes the mirror and is reported", async (t) => {
  const nowhere = connect(CLOSED_URL).mirror();
  await t.throwsAsync(nowhere.ready, { instanceOf: ClientError, code: "unreachable" });
  t.deepEqual([nowhere.state, (nowhere.failure as ClientError).code], ["closed", "unreachable"]);

  const node = await startTestNode(t);
  const store = connect(node.url);
  await store.batch([1, 2, 3].map((number) => ({ op: "put", key: `k${number}`, value: number })));
  const small = store.mirror({ keysMax: 2 });
  await t.throwsAsync(small.ready, { instanceOf: ClientError, code: "too-large" });
  t.is(small.state, "closed");

  const outgrown = store.mirror({ keysMax: 3 });
  await outgrown.ready;
  await store.put("k4", 4);
  await until("the mirror has failed", () => outgrown.state === "closed");
  for (const read of [() => outgrown.get("k1"), () => outgrown.has("k1"), () => outgrown.size, () => [...outgrown]])
    t.throws(read, { is: outgrown.failure as Error, code: "too-large" });

  const enough = new AbortController();
  const stopped = store.mirror({ signal: enough.signal });
  const reason = new Error("enough");
  enough.abort(reason);
  t.is(await t.throwsAsync(stopped.ready), reason);
  t.deepEqual([stopped.state, stopped.failure], ["closed", undefined]);
});

test("a mirror takes no listing from another node than the watched one, and fails if its balancer never leads there", async (t) => {
  const [watched, other] = [await startTestNode(t), await startTestNode(t)];
  await connect(watched.url).put("k", "new");
  await connect(other.url).put("k", "old");
  const mirrorAfter = (misledListings: number) => {
    const balanced: Fetch = (input, init) =>
      fetch(input.includes("/v1/kv") && misledListings-- > 0 ? input.replace(watched.url, other.url) : input, init);
    const mirror = connect({ nodes: [watched.url], fetch: balanced }).mirror();
    t.teardown(() => mirror.close());
    return mirror;
  };
  const unlucky = mirrorAfter(70);
  await unlucky.ready;
  t.deepEqual([shown(unlucky), unlucky.state], [{ k: "new" }, "live"]);
  await t.throwsAsync(mirrorAfter(Infinity).ready, { code: "invalid", message: /different nodes.*keep each client on one node/ });
});

test("loaded mirrors stay readable while their access token is refused, and then follow again", async (t) => {
  const { options, admin, denied, revoke, restrict, restore } = await startWithRevocableToken(t);
  await admin.put("flag", "old");
  const store = connect(options);
  const plain = store.watch();
  // Three get a stream of their own, and two share one.
  const mirrors = Array.from({ length: 5 }, () => store.mirror());
  t.teardown(() => mirrors.forEach((mirror) => mirror.close()));
  await Promise.all([plain.opened, ...mirrors.map(({ ready }) => ready)]);

  await revoke();
  await t.throwsAsync(plain[Symbol.asyncIterator]().next(), { code: "no-token" });
  await until("every stream is refused", () => denied.length >= 5 && mirrors.every(({ state }) => state !== "live"));
  await t.throwsAsync(connect(options).mirror().ready, { code: "no-token" });
  await admin.put("flag", "new");
  await restrict();
  await until("the token may not read", () => store.get("flag").catch(({ code }: ClientError) => code === "not-allowed"));
  denied.length = 0;
  await until("the streams are refused again", () => denied.length >= 4);
  for (const mirror of mirrors) t.deepEqual([mirror.state, mirror.get("flag")], ["reconnecting", "old"]);

  await restore();
  await until("all follow again", () => mirrors.every((mirror) => mirror.state === "live" && mirror.get("flag") === "new"));
});
