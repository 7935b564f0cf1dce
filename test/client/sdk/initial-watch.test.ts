/** Watches that begin with the present keys, on real nodes. */
import test, { type ExecutionContext } from "ava";
import type { Fetch, KeyEvent, Watch } from "../../../lib/client/sdk/connect.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { CLOSED_URL } from "./support.ts";

/** Collects the events as lines such as "put a 1". */
function linesOf(t: ExecutionContext, watch: Watch<unknown, string, KeyEvent<unknown>>): string[] {
  const lines: string[] = [];
  const collect = async (): Promise<void> => {
    for await (const event of watch)
      if (event.kind !== "checkpoint")
        lines.push([event.kind, "key" in event ? event.key : [], "value" in event ? JSON.stringify(event.value) : []].flat().join(" "));
  };
  const collecting = collect();
  t.teardown(async () => {
    watch.close();
    await collecting;
  });
  return lines;
}

/** Makes the nodes look as if they had no feed, and holds back the answer to the first listing until `release`. */
function holdingFirstListing() {
  const held = { isHeld: false, release: (): void => undefined };
  const holding: Fetch = async (input, init) => {
    const response = await fetch(input.replace("/v1/changes", "/v1/unknown"), init);
    if (held.isHeld || !input.includes("/v1/kv?")) return response;
    const text = await response.text();
    held.isHeld = true;
    await new Promise<void>((resolve) => (held.release = resolve));
    return new Response(text, response);
  };
  return Object.assign(held, { fetch: holding });
}

test("a watch reports the present keys of all pages, that it has caught up, and then the changes", async (t) => {
  const store = connect((await startTestNode(t)).url).database(3);
  const keys = Array.from({ length: 1_001 }, (_, at) => `a/${1_000 + at}`);
  await store.putMany([...keys, "b"].map((key) => ({ key, value: 1 })));
  const states: string[] = [];
  const lines = linesOf(t, store.watch({ prefix: "a/", initial: true, onState: (state) => states.push(state) }));
  await until("it has caught up", () => lines.includes("caught-up"));
  await store.delete("a/1000");
  await until("the deletion", () => lines.length > 1_002);
  t.deepEqual(lines, [...keys.map((key) => `put ${key} 1`), "caught-up", "delete a/1000"]);
  t.deepEqual(states, ["live"]);
});

test("without a feed, a listing that is older than a reported change does not undo it", async (t) => {
  const { url } = await startTestNode(t);
  const [store, listing] = [connect(url), holdingFirstListing()];
  await store.putMany(["changed", "deleted", "kept"].map((key) => ({ key, value: 1 })));
  const lines = linesOf(t, connect({ nodes: [url], fetch: listing.fetch }).watch({ initial: true }));
  await until("the listing is under way", () => listing.isHeld);
  await store.put("changed", 2);
  await store.delete("deleted");
  await store.put("added", 2);
  await until("the changes", () => lines.length === 3);
  listing.release();
  await until("it has caught up", () => lines.includes("caught-up"));
  t.deepEqual(lines, ["put changed 2", "delete deleted", "put added 2", "put kept 1", "caught-up"]);
});

test("without a feed, after a failover, the keys come again without the vanished ones, and a late listing of the old node is dropped", async (t) => {
  const [first, second, listing] = [await startTestNode(t), await startTestNode(t), holdingFirstListing()];
  await connect(first.url).put("listed", 1);
  await connect(second.url).put("both", 2);
  const lines = linesOf(t, connect({ nodes: [first.url, second.url], fetch: listing.fetch }).watch({ initial: true }));
  await until("the listing is under way", () => listing.isHeld);
  await connect(first.url).putMany(["both", "vanished"].map((key) => ({ key, value: 1 })));
  await until("the changes", () => lines.length === 2);
  await first.stop();
  await until("it has caught up", () => lines.includes("caught-up"));
  listing.release();
  await connect(second.url).put("later", 2);
  await until("the later change", () => lines.includes("put later 2"));
  t.deepEqual(lines, ["put both 1", "put vanished 1", "reset", "put both 2", "caught-up", "put later 2"]);
});

test("a mirror drops the keys that have vanished at a reset", async (t) => {
  const [first, second] = [await startTestNode(t), await startTestNode(t)];
  await connect(first.url).put("vanished", 1);
  await connect(second.url).put("new", 2);
  const mirror = connect({ nodes: [first.url, second.url] }).mirror();
  t.teardown(() => mirror.close());
  await mirror.ready;
  await first.stop();
  await until("the mirror has reloaded", () => mirror.has("new"));
  t.deepEqual([...mirror], [["new", 2]]);
});

test("the patch of a 5 kB record has its value, which a plain watch leaves out", async (t) => {
  const store = connect((await startTestNode(t, { merge: [{ prefix: "", policy: "fields" }] })).url);
  const text = "x".repeat(5_000);
  const [plain, lines] = [store.watch(), linesOf(t, store.watch({ initial: true }))];
  t.teardown(() => plain.close());
  await Promise.all([plain.opened, until("it has caught up", () => lines.length === 1)]);
  await store.patch("record", { text });
  await until("the patch", () => lines.length === 2);
  t.is(lines[1], `put record {"text":"${text}"}`);
  t.like((await plain[Symbol.asyncIterator]().next()).value, { kind: "put", key: "record", value: undefined });
});

test("events say whether the key has a conflict", async (t) => {
  const store = connect((await startTestNode(t)).url);
  const changes = store.watch();
  t.teardown(() => changes.close());
  await changes.opened;
  const { token } = await store.put("k", "first");
  await store.put("k", "red", { token });
  await store.put("k", "blue", { token });
  const counts: unknown[] = [];
  for await (const event of changes) if (counts.push(event.kind === "put" && event.siblings) === 3) break;
  t.deepEqual(counts, [1, 1, 2]);
  const present = store.watch({ initial: true });
  t.teardown(() => present.close());
  t.like((await present[Symbol.asyncIterator]().next()).value, { key: "k", value: "blue", siblings: 2 });
});

test("the iteration throws a failed start and the signal's reason, and leaving it closes the watch", async (t) => {
  const firstOf = (watch: AsyncIterable<unknown>) => watch[Symbol.asyncIterator]().next();
  await t.throwsAsync(firstOf(connect(CLOSED_URL).watch({ initial: true })), { code: "unreachable" });
  const store = connect((await startTestNode(t)).url);
  const enough = new AbortController();
  const events = store.watch({ initial: true, signal: enough.signal })[Symbol.asyncIterator]();
  t.like((await events.next()).value, { kind: "checkpoint" });
  t.deepEqual((await events.next()).value, { kind: "caught-up" });
  const waiting = events.next();
  enough.abort(new Error("enough"));
  await t.throwsAsync(waiting, { message: "enough" });
  await t.throwsAsync(firstOf(store.watch({ initial: true, signal: enough.signal })), { message: "enough" });
  const left = store.watch({ initial: true });
  for await (const _ of left) break;
  t.is(left.state, "closed");
});
