/** Watches: reconnecting, failover and closing. */
import { getEventListeners } from "node:events";
import type { ServerResponse } from "node:http";
import test from "ava";
import { ClientError, type Change, type Watch } from "../../../lib/client/sdk/connect.ts";
import { openStream, type NodeRequest, type Fetch } from "../../../lib/client/sdk/node-request.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { CLOSED_URL, problem, startStub } from "./support.ts";

interface Seen {
  readonly changes: Change<unknown>[];
  readonly ended: Promise<unknown>;
}

function collect(watch: Watch<unknown>): Seen {
  const changes: Change<unknown>[] = [];
  const run = async (): Promise<void> => {
    for await (const change of watch) changes.push(change);
  };
  return { changes, ended: run().catch((error: unknown) => error) };
}

test("a watch reports puts, deletes and expiries under its prefix, with values", async (t) => {
  const node = await startTestNode(t);
  const store = connect(node.url);
  const watch = store.watch({ prefix: "a/" });
  const seen = collect(watch);
  await watch.opened;
  await store.put("a/1", { x: 1 });
  await store.put("b/1", 1);
  await store.put("a/2", Uint8Array.of(0, 255), { ttlMs: 1_200 });
  await store.delete("a/1");
  await until("all changes have arrived", () => seen.changes.length === 4, [node]);
  t.like(seen.changes, [
    { kind: "put", key: "a/1", value: { x: 1 }, contentType: "application/json" },
    { kind: "put", key: "a/2", value: Uint8Array.of(0, 255), contentType: "application/octet-stream" },
    { kind: "delete", key: "a/1" },
    { kind: "expire", key: "a/2" },
  ]);
  watch.close();
  t.is(await seen.ended, undefined, "a closed watch ends without an error");
});

test("leaving the loop or aborting the signal closes the connection", async (t) => {
  const open = new Set<ServerResponse>();
  const url = await startStub(t, (_, outgoing) => {
    open.add(outgoing.on("close", () => open.delete(outgoing)));
    outgoing.writeHead(200, { "content-type": "text/event-stream" }).write('id: a-1\nevent: delete\ndata: {"key":"k","token":"t"}\n\n');
  });
  for await (const change of connect(url).watch()) {
    t.deepEqual(change, { kind: "delete", key: "k", token: "t" });
    break;
  }
  await until("the first is let go", () => open.size === 0);
  const controller = new AbortController();
  const reason = new Error("enough");
  const seen = collect(connect(url).watch({ signal: controller.signal }));
  await until("the second change has arrived", () => seen.changes.length === 1);
  controller.abort(reason);
  t.is(await seen.ended, reason);
  await until("the second is let go", () => open.size === 0);
  const unused = connect(url).watch();
  await unused.opened;
  unused.close();
  await until("a watch that was never iterated is closed too", () => open.size === 0);
});

test("after a lost connection, a watch resumes from the last event ID", async (t) => {
  const node = await startTestNode(t);
  const store = connect(node.url);
  // A proxy that drops the connection on demand.
  const lines: (string | undefined)[] = [];
  let cut: () => void = () => undefined;
  const proxy = await startStub(t, (incoming, outgoing) => {
    lines.push(incoming.headers["last-event-id"] as string | undefined);
    const controller = new AbortController();
    cut = () => {
      controller.abort();
      outgoing.destroy();
    };
    const headers = lines.at(-1) === undefined ? {} : { "last-event-id": lines.at(-1)! };
    void (async () => {
      const answer = await fetch(`${node.url}${incoming.url}`, { headers, signal: controller.signal });
      outgoing.writeHead(answer.status, { "content-type": "text/event-stream" });
      for await (const chunk of answer.body!) outgoing.write(chunk);
    })().catch(() => undefined);
  });
  const watch = connect(proxy).watch();
  const seen = collect(watch);
  await watch.opened;
  await store.put("k1", 1);
  await until("the first change has arrived", () => seen.changes.length === 1);
  cut();
  await store.put("k2", 2);
  await store.put("k3", 3);
  await until("the missed changes have arrived", () => seen.changes.length === 3);
  t.deepEqual(
    seen.changes.map((change) => "key" in change && change.key),
    ["k1", "k2", "k3"],
  );
  t.regex(lines[1] ?? "", /^[0-9a-f]{12}-\d+$/);
  watch.close();
  await seen.ended;
});

test("when its node is down, a watch fails over and emits a reset", async (t) => {
  const [first, second] = [await startTestNode(t), await startTestNode(t)];
  const watch = connect({ nodes: [first.url, second.url] }).watch();
  const seen = collect(watch);
  await watch.opened;
  await connect(first.url).put("k1", 1);
  await until("the first change has arrived", () => seen.changes.length === 1);
  await first.stop();
  await until("the reset has arrived", () => seen.changes.length === 2);
  t.deepEqual(seen.changes[1], { kind: "reset" });
  await connect(second.url).put("k2", 2);
  await until("the second node is watched", () => seen.changes.length === 3);
  watch.close();
  await seen.ended;
});

test("a failure of the first connection is thrown", async (t) => {
  const nowhere = connect(CLOSED_URL).watch();
  await t.throwsAsync(nowhere.opened, { instanceOf: ClientError, code: "unreachable" });
  t.is(((await collect(nowhere).ended) as ClientError).code, "unreachable");
  const refusing = await startStub(t, (_, outgoing) => void outgoing.writeHead(400).end(problem("invalid", 400)));
  t.is(((await collect(connect(refusing).watch()).ended) as ClientError).code, "invalid");
});

const WATCH: NodeRequest = { method: "GET", path: "/v1/watch", accepted: [200] };

/** Opens a stream, and returns its chunks and the error that ended it. */
async function readToEnd(fetch: Fetch, url: string, idleTimeoutMs: number): Promise<readonly [texts: readonly string[], error: unknown]> {
  const { chunks } = await openStream({ fetch, token: undefined, timeoutMs: 10_000 }, url, WATCH, idleTimeoutMs);
  const texts: string[] = [];
  try {
    for await (const chunk of chunks) texts.push(new TextDecoder().decode(chunk));
  } catch (error) {
    return [texts, error];
  }
  return [texts, undefined];
}

test("an idle stream times out", async (t) => {
  const url = await startStub(t, (_, outgoing) => void outgoing.writeHead(200).write("id: a-1\n\n"));
  const [texts, error] = await readToEnd((input, init) => fetch(input, init), url, 500);
  t.is((error as Error).message, "no data received for 0.5 s");
  t.deepEqual(texts, ["id: a-1\n\n"]);
});

/** A fetch whose body sends one line and then stalls. Calls `onAbort` when it is aborted. */
function fetchWith(onAbort: (body: ReadableStreamDefaultController<Uint8Array>) => void): Fetch {
  return (_, { signal }) => {
    const body = new ReadableStream<Uint8Array>({
      start(controller) {
        controller.enqueue(new TextEncoder().encode("id: a-1\n\n"));
        signal?.addEventListener("abort", () => onAbort(controller));
      },
    });
    return Promise.resolve(new Response(body));
  };
}

const AFTER_ABORT: Record<string, (body: ReadableStreamDefaultController<Uint8Array>) => void> = {
  "breaks with an error of its own": (body) => body.error(new TypeError("terminated")),
  ends: (body) => body.close(),
  "goes on as if nothing had been": () => undefined,
};

for (const [what, onAbort] of Object.entries(AFTER_ABORT)) {
  test(`a body that ${what} when aborted still throws the abort reason`, async (t) => {
    const [texts, error] = await readToEnd(fetchWith(onAbort), CLOSED_URL, 20);
    t.is((error as Error).message, "no data received for 0.02 s");
    t.deepEqual(texts, ["id: a-1\n\n"]);

    const stopped = new AbortController();
    const reason = new Error("enough");
    const watch = connect({ nodes: [CLOSED_URL], fetch: fetchWith(onAbort) }).watch({ signal: stopped.signal });
    await watch.opened;
    const { ended } = collect(watch);
    stopped.abort(reason);
    t.is(await ended, reason);
  });
}

test("an error response with an endless body times out", async (t) => {
  const url = await startStub(t, (_, outgoing) => void outgoing.writeHead(503).write("not yet"));
  const transport = { fetch: (input: string, init: RequestInit) => fetch(input, init), token: undefined, timeoutMs: 500 };
  await t.throwsAsync(openStream(transport, url, WATCH, 10_000), { instanceOf: ClientError, code: "timeout" });
});

test("many reads, watches and mirrors share one listener on their signal", async (t) => {
  const node = await startTestNode(t);
  const store = connect(node.url);
  const { signal } = new AbortController();
  const watches = Array.from({ length: 12 }, () => store.watch({ signal }));
  const mirrors = Array.from({ length: 12 }, () => store.mirror({ signal }));
  const reads = Array.from({ length: 12 }, () => store.get("k", { signal }));
  t.is(getEventListeners(signal, "abort").length, 1);
  await Promise.all([...reads, ...watches.map(({ opened }) => opened), ...mirrors.map(({ ready }) => ready)]);
  t.is(getEventListeners(signal, "abort").length, 1);
  for (const live of [...watches, ...mirrors]) live.close();
});
