/** Many watches of one client share a stream. */
import test, { type ExecutionContext } from "ava";
import type { Change, Connection, Fetch, LiveWatch } from "../../../../lib/client/sdk/connect.ts";
import { send } from "../../../support/http.ts";
import { startCluster, startTestNode, until } from "../../../support/nodes.ts";
import { connect } from "../../../support/patience.ts";
import { CLOSED_URL } from "../support.ts";

/** A client whose further watches all share a stream. `streams`: the URLs of those that are open. */
function connectSharing(t: ExecutionContext, nodes: string[]) {
  const streams = new Set<URL>();
  const counting: Fetch = async (input, init) => {
    const url = new URL(input);
    if (url.pathname === "/v1/watch" && url.searchParams.get("prefix") !== "own") streams.add(url);
    init.signal?.addEventListener("abort", () => streams.delete(url));
    return fetch(input, init);
  };
  const store = connect({ nodes, fetch: counting });
  for (let i = 0; i < 4; i++) collect(t, store.watch({ prefix: "own" }));
  return { store, streams };
}

function collect(t: ExecutionContext, watch: LiveWatch<unknown>): Change<unknown>[] {
  const changes: Change<unknown>[] = [];
  t.teardown(() => watch.close());
  void (async () => {
    for await (const change of watch) changes.push(change);
  })().catch(() => undefined);
  return changes;
}

const valuesIn = (changes: readonly Change<unknown>[]) => changes.map((change) => (change.kind === "put" ? change.value : change.kind));

test("fifty watches that open one by one miss no write and see none twice", async (t) => {
  const node = await startTestNode(t);
  const { store, streams } = connectSharing(t, [node.url]);
  const [watches, seen]: [LiveWatch<unknown>[], Change<unknown>[][]] = [[], []];
  const numbers = Array.from({ length: 50 }, (_, at) => at);
  for (const at of numbers) {
    const writing = at === 0 ? undefined : store.put("k0/", at);
    const views: Pick<Connection, "watch">[] = [store, store.database(0)];
    watches.push(views[at % 2]!.watch({ prefix: `k${at}/` }));
    seen.push(collect(t, watches[at]!));
    await Promise.all([watches[at]!.opened, writing]);
    await store.put(`k${at}/`, "own");
  }
  await until("the last has arrived", () => seen[49]!.length > 0);
  t.deepEqual(seen.map(valuesIn), [["own", ...numbers.slice(1)], ...numbers.slice(1).map(() => ["own"])]);
  t.is(streams.size, 1);
  for (const watch of watches) watch.close();
  t.is(streams.size, 0);
});

test("shared watches fail over together, and each ends by itself", async (t) => {
  const [first, second] = await startCluster(t, 2);
  const { store } = connectSharing(t, [first!.url, second!.url]);
  const stop = new AbortController();
  const [kept, aborted] = [store.watch({ prefix: "a" }), store.watch({ prefix: "b", signal: stop.signal })];
  const seen = collect(t, kept);
  await kept.opened;
  stop.abort(new Error("enough"));
  await t.throwsAsync(aborted[Symbol.asyncIterator]().next(), { message: "enough" });
  await first!.stop();
  await until("the watch has moved", () => seen.length > 0, [second!]);
  await store.put("a", 1);
  await until("the write has arrived", () => seen.length > 1);
  t.deepEqual([valuesIn(seen), kept.node, kept.state, aborted.state], [["reset", 1], second!.url, "live", "closed"]);
  await t.throwsAsync(connectSharing(t, [CLOSED_URL]).store.watch().opened, { code: "unreachable" });
});

test("a watch that is not read gets a reset instead of growing, and delays no other", async (t) => {
  const node = await startTestNode(t);
  const { store } = connectSharing(t, [node.url]);
  const [unread, read] = [store.watch({ prefix: "k" }), store.watch({ prefix: "k" })];
  const seen = collect(t, read);
  await unread.opened;
  for (let count = 1; count <= 17; count++) {
    await store.put("k", "x".repeat(1_000_000));
    await until("the write has arrived", () => seen.length === count);
  }
  const later = collect(t, unread);
  await until("it is read", () => later.length > 0);
  t.deepEqual(later, [{ kind: "reset" }]);
});

test("prefixes must be a JSON array of strings", async (t) => {
  const { url } = await startTestNode(t);
  for (const text of ["a", "[1]", "%7B%7D"])
    t.like((await send(url, "GET", `/v1/watch?prefixes=${text}`)).json, { status: 400, field: "prefixes" });
});
