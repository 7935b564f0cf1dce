/** The order of calls that are not awaited, what they share, and what a failure does to them. gate/random-calls.test.ts mixes them all. */
import { once } from "node:events";
import { connect as connectSocket } from "node:net";
import test, { type ExecutionContext } from "ava";
import type { ClientError, Fetch } from "../../../lib/client/sdk/connect.ts";
import { startTestNode } from "../../support/nodes.ts";
import { send } from "../../support/http.ts";
import { waitFor } from "../../support/wait.ts";
import { connect, PATIENCE_MS } from "../../support/patience.ts";
import { compared } from "../../support/explained.ts";
import { CLOSED_URL, problem, startStub } from "./support.ts";

const times = <T>(length: number, call: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, at) => call(at)));

const errorOf = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: ClientError) => error,
  );

async function start(t: ExecutionContext, intercept: (path: string) => Response | undefined = () => undefined) {
  const merge = [
    { prefix: "record", policy: "fields" },
    { prefix: "set", policy: "union" },
  ] as const;
  const node = await startTestNode(t, { merge });
  const paths: string[] = [];
  const noting: Fetch = async (input, init) => {
    paths.push(new URL(input).pathname);
    return intercept(paths.at(-1)!) ?? fetch(input, init);
  };
  return { node, paths, noting, store: connect({ nodes: [node.url], fetch: noting }) };
}

test("concurrent reads of one key share a request, but not their value", async (t) => {
  const { store, paths } = await start(t);
  await store.put("template", { owner: -1 });
  const saved = await times(20, async (owner) => Object.assign((await store.get<object>("template"))!, { owner }));
  t.deepEqual(saved, await times(20, async (owner) => ({ owner })));
  t.deepEqual(paths.slice(1), ["/v1/each"]);
  const [one, other] = await store.getMany(["template", "template"]);
  t.not(one, other);
});

test("writes of one key keep their order, also if the first node or the route refuses them", async (t) => {
  const { node, store, paths, noting } = await start(t);
  const withoutRoute = await start(t, (path) =>
    path === "/v1/each" ? new Response(problem("no-such-route", 404), { status: 404 }) : undefined,
  );
  const failingOver = connect({ nodes: [CLOSED_URL, node.url], fetch: noting });
  for (const [key, client] of Object.entries({ store, failingOver, withoutRoute: withoutRoute.store })) {
    const counts = await times(100, async () => (await client.increment(key)).value);
    t.deepEqual(counts, await times(100, async (at) => at + 1));
    const [, deleted, read] = await Promise.all([client.put(key, 1), client.delete(key), client.get(key)]);
    t.deepEqual([deleted, read], [true, undefined]);
  }
  t.true(...compared(paths.length, "<", 20));
  t.is(withoutRoute.paths.filter((path) => path === "/v1/each").length, 1);
});

test("a group of writes that one node refuses keeps its order on the next", async (t) => {
  const { node } = await start(t);
  let refusals = 0;
  const refusing: Fetch = async (input, init) =>
    input.endsWith("/v1/each") && refusals++ === 0 ? new Response(problem("overloaded", 503), { status: 503 }) : fetch(input, init);
  const store = connect({ nodes: [node.url, `http://127.0.0.1:${node.port}`], fetch: refusing });
  t.deepEqual(await times(40, async () => (await store.increment("n")).value), await times(40, async (at) => at + 1));
  t.true(...compared(refusals, ">", 1));
});

test("a call that fails or is aborted leaves the others of its request alone", async (t) => {
  const { store, paths } = await start(t);
  await store.put("text", "a");
  const aborting = new AbortController();
  const calls = [
    store.put("a", 1),
    store.put("a", 2, { signal: aborting.signal }),
    store.put("b", 1, { signal: aborting.signal }),
    store.increment("text"),
    store.put("c", 1, { ifMatch: '"other"' }),
    store.put("d", 1),
  ].map(errorOf);
  aborting.abort({ code: "aborted" });
  const codes = (await Promise.all(calls)).map((error): unknown => error?.code);
  t.deepEqual(codes, [undefined, "aborted", "aborted", "invalid", "condition-failed", undefined]);
  t.deepEqual(paths.slice(1), ["/v1/each"]);
  t.deepEqual(await store.getMany(["a", "b", "c", "d"]), [1, undefined, undefined, 1]);
});

test("a shared request is closed when the last of its calls is aborted", async (t) => {
  let signal: AbortSignal | undefined;
  const noting: Fetch = (input, init) => {
    signal = init.signal!;
    return fetch(input, init);
  };
  const store = connect({ nodes: [await startStub(t, () => undefined)], fetch: noting });
  const callers = [new AbortController(), new AbortController()];
  const calls = callers.map((caller, at) => store.put(`k${at}`, 1, { signal: caller.signal }));
  await waitFor("the request", () => signal !== undefined);
  for (const [at, caller] of callers.entries()) {
    t.false(signal!.aborted);
    caller.abort(new Error(`caller ${at}`));
    await t.throwsAsync(calls[at]!, { message: `caller ${at}` });
  }
  t.true(signal!.aborted);
});

test("a frozen node leaves at most 128 writes in doubt, and the others go to the next node", async (t) => {
  const { node } = await start(t);
  const frozen = await startStub(t, () => undefined);
  // Only the frozen node's requests time out.
  const patient: Fetch = (input, init) => fetch(input, input.startsWith(frozen) ? init : { ...init, signal: null });
  const store = connect({ nodes: [frozen, node.url], timeoutMs: 200, fetch: patient });
  const errors = (await times(500, (at) => errorOf(store.put(`k${at}`, at)))).filter((error) => error !== undefined);
  t.deepEqual([errors.length, errors.every(({ mayBeStored }) => mayBeStored), node.kv.status().keys], [128, true, 372]);
});

test("calls that wait behind timeouts fail as not sent", async (t) => {
  const store = connect({ nodes: [await startStub(t, () => undefined)], timeoutMs: 50 });
  const errors = await times(50, () => errorOf(store.put("k", 1, { ifAbsent: true })));
  const outcomes = errors.map((error) => `${error?.code} ${error?.mayBeStored}`);
  t.deepEqual(outcomes, ["timeout true", "timeout true", ...Array<string>(48).fill("unreachable false")]);
});

test("a stopping node answers a request on a connection that was just in use, and then closes it", async (t) => {
  const node = await startTestNode(t, { quietMs: PATIENCE_MS });
  const socket = connectSocket(node.port, "127.0.0.1");
  const increment = async (): Promise<string> => {
    socket.write("POST /v1/kv/n/increment HTTP/1.1\r\nHost: localhost\r\n\r\n");
    return String(await Promise.race([once(socket, "data"), once(socket, "close")]));
  };
  t.regex(await increment(), /keep-alive/);
  const stopped = node.stop();
  await waitFor("the port to close", () => send(node.url, "GET", "/livez").then(() => false, Boolean));
  t.regex(await increment(), /^HTTP\/1.1 (?:200|503) [^]*connection: close/i);
  socket.destroy();
  await stopped;
});

test("patch, add and remove keep a deadline that another client sets between their read and their write", async (t) => {
  const { node, store } = await start(t);
  const touching: Fetch = async (input, init) => {
    if (init.method === "PUT") await store.touch(new URL(input).pathname.slice("/v1/kv/".length), 900_000);
    return fetch(input, init);
  };
  const other = connect({ nodes: [node.url], fetch: touching });
  for (const [key, value, change] of [
    ["record", { a: 1 }, () => other.patch("record", { b: 2 })],
    ["set1", [1], () => other.add("set1", [2])],
    ["set2", [1, 2], () => other.remove("set2", [2])],
  ] as const) {
    await store.put(key, value, { ttlMs: 200_000 });
    t.true(await change());
    t.true(...compared((await store.read(key))!.expiresInMs!, ">", 200_000));
  }
});

test("add, remove and patch tell apart numbers that JavaScript rounds to the same", async (t) => {
  const { node, store } = await start(t);
  const exact = connect({ nodes: [node.url], json: "text" });
  await exact.put("set", "[9007199254740993,1.50]");
  t.false(await store.remove("set", [9007199254740992]));
  t.true(await store.add("set", [9007199254740992]));
  t.true(await store.remove("set", [9007199254740992, 1.5]));
  t.is(await exact.get("set"), "[9007199254740993]");
  await exact.put("record", '{"id":9007199254740993}');
  t.true(await store.patch("record", { id: 9007199254740992 }));
});

test("an invalid Date is refused", async (t) => {
  const { store } = await start(t);
  for (const value of [new Date("x"), { at: new Date("x") }, [new Date("x")]])
    await t.throwsAsync(store.put("k", value), { code: "invalid", message: /invalid Date/ });
  await store.put("k", { at: new Date(0), none: null });
  t.deepEqual(await store.get("k"), { at: "1970-01-01T00:00:00.000Z", none: null });
});

test("concurrent updates of one client each run their function once", async (t) => {
  const { store } = await start(t);
  let runs = 0;
  const plusOne = (count = 0): number => {
    runs++;
    return count + 1;
  };
  await times(60, (at) => store.update<number>("n", at % 2 === 0 ? plusOne : async (count) => plusOne(count)));
  t.deepEqual([await store.get("n"), runs], [60, 60]);
});

test("update refuses a counter, and names increment", async (t) => {
  const { store } = await start(t);
  await store.increment("visits", 100);
  await t.throwsAsync(
    store.update<number>("visits", (count = 0) => count + 1),
    { code: "wrong-type", message: /call increment/ },
  );
  await t.throwsAsync(
    store.update("new", () => 1, { type: "counter" }),
    { code: "wrong-type" },
  );
  t.deepEqual(await store.getMany(["visits", "new"]), [100, undefined]);
});

test("the function of an update may use the client, also for its own key and for another update's", async (t) => {
  const { store } = await start(t);
  await store.put("own", 1);
  const readingLater = async (): Promise<number> => {
    await store.get("other");
    return (await store.get<number>("own"))! + 1;
  };
  t.is(await store.update("own", async () => (await store.get<number>("own"))! + 1), 2);
  t.is(await store.update("own", readingLater), 3);
  await t.throwsAsync(
    store.update("own", () => store.update("own", () => 0)),
    { code: "invalid", message: /in one function/ },
  );
  const bothRun = Promise.withResolvers<void>();
  let running = 0;
  const crossing = (key: string, other: string) =>
    store.update(key, async () => {
      if (++running === 2) bothRun.resolve();
      await bothRun.promise;
      await store.update(other, (old) => old);
      return key;
    });
  t.deepEqual(await Promise.all([crossing("a", "b"), crossing("b", "a")]), ["a", "b"]);
});

test("a session that has seen writes which a restore has undone is told to begin anew", async (t) => {
  const [before, restored] = [await start(t), await start(t)];
  const session = before.store.session();
  await session.put("k", 1);
  await t.throwsAsync(restored.store.session(session.save()).get("k"), { code: "behind", message: /begin a new session/ });
});
