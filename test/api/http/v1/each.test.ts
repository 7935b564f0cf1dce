/** POST /v1/each, and Concord-Request-Id, over real sockets. test/client/sdk/gate/random-calls.test.ts compares more results. */
import test from "ava";
import { NOT_RUN, readingReplies } from "../../../../lib/client/sdk/envelope.ts";
import { clientBodies } from "../../../../lib/runtime/body-budget.ts";
import { including } from "../../../support/explained.ts";
import { send } from "../../../support/http.ts";
import { startProxiedCluster, startTestNode, until } from "../../../support/nodes.ts";
import { connect } from "../../../support/patience.ts";
import { openProxy } from "../../../support/proxy.ts";
import { clusterKeyFile, READ_TOKEN, tokenFile, WRITE_TOKEN } from "../../../support/secrets.ts";

interface Part {
  readonly method: string;
  readonly path: string;
  readonly headers?: Record<string, string>;
  readonly body?: string;
}

const get = (key: string): Part => ({ method: "GET", path: `/v1/kv/${key}` });
const put = (key: string, body: string): Part => ({
  method: "PUT",
  path: `/v1/kv/${key}`,
  headers: { "content-type": "text/plain" },
  body,
});
const increment = (key: string): Part => ({ method: "POST", path: `/v1/kv/${key}/increment` });

/** The replies by position. They are read in pieces of a few bytes. */
async function each(url: string, parts: readonly Part[], headers: Record<string, string> = {}) {
  const { bytes, status } = await send(url, "POST", "/v1/each", { body: JSON.stringify(parts), headers });
  if (status !== 200) throw new Error(`${status}: ${bytes.toString()}`);
  const replies: { status: number; text: string }[] = [];
  const read = readingReplies(url, (at, reply) => (replies[at] = { status: reply.status, text: Buffer.from(reply.bytes).toString() }));
  const step = Math.ceil(bytes.length / 500);
  for (let at = 0; at < bytes.length; at += step) read(bytes.subarray(at, at + step));
  return replies;
}

const statuses = (replies: readonly { readonly status: number }[]): number[] => replies.map(({ status }) => status);

test("each part gets the reply that it gets alone, and those of one key run in order", async (t) => {
  const [one, other] = [await startTestNode(t, { valueBytesMax: 1024 }), await startTestNode(t, { valueBytesMax: 1024 })];
  const parts: Part[] = [
    ...[get("a/b"), put("a/b", "é\n"), get("a%2Fb"), get("a/b?db=1"), increment("a/b"), put("a/b", "x".repeat(1025))],
    ...[
      { ...get("a/b"), headers: { "if-none-match": "*" } },
      { ...put("a/b", "2"), headers: { "if-none-match": "*" } },
    ],
    ...[{ method: "DELETE", path: "/v1/kv/a/b", body: "1" }, { method: "DELETE", path: "/v1/kv/a/b" }, get("a/b")],
    ...[increment("n"), increment("n"), { method: "POST", path: "/v1/kv/n/touch" }, put("n?tll=1", "1"), get(""), get("x".repeat(1025))],
  ];
  const alone = [];
  for (const { method, path, ...rest } of parts) alone.push(await send(one.url, method, path, rest));
  const comparable = ({ status, text }: { status: number; text: string }) => [status, text.replace(/"token":.*/, "")];
  t.deepEqual((await each(other.url, parts)).map(comparable), alone.map(comparable));
  t.deepEqual(statuses(alone).slice(0, 13), [404, 200, 200, 404, 400, 413, 304, 412, 400, 200, 404, 200, 200]);
});

test("a malformed or oversized envelope is refused, and none of its parts runs", async (t) => {
  const node = await startTestNode(t);
  const withPut = (...parts: unknown[]): string => JSON.stringify([put("k", "1"), ...parts]);
  for (const [body, status, detail] of [
    ["", 400, /not JSON/],
    ["[]", 400, /body/],
    ["[".repeat(100_000) + "]".repeat(100_000), 400, /"0/],
    [withPut({ ...get("k"), ttl: 1 }), 400, /"1.ttl" is unknown/],
    [withPut({ method: "POST", path: "/v1/each" }), 400, /"1.path" must be/],
    [withPut({ method: "DELETE", path: "/v1/kv?prefix=" }), 400, /"1.path" must be/],
    [withPut(get("%ff")), 400, /not valid UTF-8/],
    [withPut({ ...put("k", "1"), headers: { "If-Match": "*" } }), 400, /lower case/],
    [withPut({ ...get("k"), headers: { "if-match": "x".repeat(100_000) } }), 400, /a value of over/],
    [withPut({ method: "PUT", path: "/v1/kv/k", base64: "?" }), 400, /must be base64/],
    [withPut(...Array<Part>(256).fill(get("k"))), 413, /the limit is 256/],
    [withPut(put("k", "x".repeat(1024 * 1024))), 413, /larger than/],
  ] as const) {
    const response = await send(node.url, "POST", "/v1/each", { body });
    t.is(response.status, status, body.slice(0, 200));
    t.regex(response.json.detail as string, detail);
  }
  t.is(node.kv.status().keys, 0);
});

test("each part needs its own right, and counts in the metrics", async (t) => {
  const { url } = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const as = (token: string) => ({ authorization: `Bearer ${token}` });
  await t.throwsAsync(each(url, [get("k")]), { message: /^401/ });
  t.deepEqual(statuses(await each(url, [put("k", "1"), put("j", "1")], as(WRITE_TOKEN))), [200, 200]);
  const replies = await each(url, [put("k", "2"), increment("n"), { method: "DELETE", path: "/v1/kv/k" }, get("k")], as(READ_TOKEN));
  t.deepEqual([statuses(replies), replies[3]!.text], [[403, 403, 403, 200], "1"]);
  const { text } = await send(url, "GET", "/metrics", { headers: as(READ_TOKEN) });
  t.regex(text, /route="PUT \/v1\/\*",status="2xx"\} 2$/m);
  t.regex(text, /reason="forbidden".*\} 3$/m);
});

test("the memory of running parts and of large replies is limited", async (t) => {
  const { url } = await startTestNode(t);
  await send(url, "PUT", "/v1/kv/large", { body: "x".repeat(3_000_000) });
  t.deepEqual(statuses(await each(url, Array<Part>(5).fill(get("large")))), [200, 200, 200, NOT_RUN, NOT_RUN]);
  const store = connect(url);
  const values = await Promise.all([1, 2, 3, 4].map(() => store.get<Uint8Array>("large")));
  t.deepEqual(new Set(values.map((value) => value?.length)), new Set([3_000_000]));

  const others = clientBodies.reserve();
  t.teardown(() => others.release());
  for (let bytes = 0; others.growTo(bytes);) bytes += 64 * 1024;
  await t.throwsAsync(each(url, Array<Part>(200).fill(increment("n"))), { message: /^503.*too many large requests/ });
  others.release();
  t.true(...including((await each(url, Array<Part>(200).fill(increment("n"))))[0]!.text, '"value":1,'));
});

test("a write that waits for its copies holds up no other part", async (t) => {
  const nodes = await startProxiedCluster(
    t,
    2,
    (port) => openProxy(t, port),
    () => ({}),
  );
  const store = connect(nodes[0]!.url);
  await store.put("met", 1, { copies: 2 });
  for (const { proxy } of nodes) proxy.begin({ kind: "silent" });
  let isSettled = false;
  const waiting = store.put("slow", 1, { copies: 2 }).catch(() => undefined);
  void waiting.then(() => (isSettled = true));
  await store.put("quick", 1);
  t.false(isSettled);
  for (const { proxy } of nodes) proxy.end();
  await until("the slow write has its reply", () => isSettled, nodes);
});

test("a repetition with the same Concord-Request-Id gets the first reply, and does not run", async (t) => {
  const { url } = await startTestNode(t);
  const withId = (id: string) => ({ "concord-request-id": id.repeat(16) });
  const add = (id: string, body = "") => send(url, "POST", "/v1/kv/n/increment", { headers: withId(id), body });
  const [first, ...repeated] = [...(await Promise.all([add("a"), add("a")])), await add("a")];
  for (const { text, headers } of repeated) t.deepEqual([text, headers["concord-token"]], [first.text, first.headers["concord-token"]]);
  t.deepEqual([(await add("b", "{")).status, (await add("b")).json.value], [400, 2]);
  const parts = [increment("n"), increment("n")];
  t.deepEqual(await each(url, parts, withId("c")), await each(url, parts, withId("c")));
  t.is((await send(url, "GET", "/v1/kv/n")).text, "4");
  t.regex((await add("?")).json.detail as string, /send a UUID/);
});
