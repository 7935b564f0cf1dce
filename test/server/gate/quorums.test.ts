/** Overlapping quorums meet: one client uses w=2 and r=2 at any of three nodes, while the third receives no pushes and starts no repair. */
import assert from "node:assert/strict";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { send, sendRaw } from "../../support/http.ts";
import { startProxiedCluster, until, type TestNode } from "../../support/nodes.ts";
import { holds } from "../../support/property.ts";
import { openProxy } from "../../support/proxy.ts";
import { RING, settled } from "../../support/rings.ts";

const MODES: Record<string, Partial<ServeOptions>> = { "full copies": {}, "a ring": { ...RING, copies: 3 } };

/** The nodes do not tick any more, so only a request can bring data to the last one. */
async function startLagging(t: ExecutionContext, options: Partial<ServeOptions> = {}) {
  const nodes = await startProxiedCluster(
    t,
    3,
    (port) => openProxy(t, port),
    () => options,
  );
  const hasMet = ({ kv }: TestNode) => kv.status().peers.filter(({ status, inSync }) => status === "alive" && inSync === true).length === 2;
  if (options.copies === undefined) await until("the nodes have met", () => nodes.every(hasMet), nodes);
  else await settled(nodes);
  const [first, second, lagging] = nodes as [(typeof nodes)[0], (typeof nodes)[0], (typeof nodes)[0]];
  lagging.proxy.begin({ kind: "refuse" });
  return { nodes, first, second, lagging };
}

function put({ url }: TestNode, key: string, value: unknown, headers = {}) {
  return send(url, "PUT", `/v1/kv/${key}?w=2`, {
    body: JSON.stringify(value),
    headers: { "content-type": "application/json", ...headers },
  });
}

const read = ({ url }: TestNode, key: string) => send(url, "GET", `/v1/kv/${key}?r=2`);

function changeSet({ url }: TestNode, key: string, change: { set?: string[]; remove?: string[] }) {
  const body = JSON.stringify({ type: "set", set: (change.set ?? []).map((name) => ({ name })), remove: change.remove ?? [] });
  return send(url, "POST", `/v1/collections/${key}?w=2`, { body });
}

const DELETIONS = {
  "/v1": ({ url }: TestNode, key: string) => send(url, "DELETE", `/v1/kv/${key}?w=2`),
  "/store/key": ({ url }: TestNode, key: string) => send(url, "DELETE", `/store/key?key=${key}&w=2`),
  "/key": ({ url }: TestNode, key: string) => send(url, "DELETE", `/key/${key}?w=2`),
};

const STEPS = ["put", "put", "read", "touch", "create", "replace", "replace stale", "batch", "/v1", "/store/key", "/key"] as const;

/** What the client knows of its key. */
interface Model {
  readonly key: string;
  value: number | undefined;
  /** Earlier values that a plain write at an outdated copy may have left as siblings. Clocks decide which sibling is shown. */
  beside: number[];
  expires: boolean;
  staleTag: string;
}

async function checkRead({ url }: TestNode, { key, value, beside, expires }: Model): Promise<void> {
  const { status, json, headers } = await send(url, "GET", `/v1/kv/${key}?r=2&siblings`);
  if (value === undefined) return assert.equal(status, 404);
  const siblings: { value: number; expiresIn?: unknown }[] =
    status === 300 ? json.siblings : [{ value: json, expiresIn: headers["concord-expires-in"] }];
  const own = siblings.filter((sibling) => !beside.includes(sibling.value));
  assert.deepEqual(
    own.map((sibling) => [sibling.value, sibling.expiresIn !== undefined]),
    [[value, expires]],
  );
}

async function play(step: (typeof STEPS)[number], node: TestNode, other: TestNode, model: Model, value: number): Promise<void> {
  const { key } = model;
  const exists = model.value !== undefined;
  const write = async (isMet: boolean, headers = {}, shown?: unknown): Promise<void> => {
    assert.equal((await put(node, key, value, headers)).status, isMet ? 200 : 412);
    // A compare-and-set replaces only the value that was shown.
    const beside = exists ? [...model.beside, model.value].filter((earlier) => earlier !== shown) : [];
    if (isMet) Object.assign(model, { value, beside, expires: false });
  };
  switch (step) {
    case "put":
      return write(true);
    case "create":
      return write(!exists, { "if-none-match": "*" });
    case "replace": {
      const { headers, json } = await read(other, key);
      const tag = headers.etag ?? '"none"';
      await write(exists, { "if-match": tag }, json);
      model.staleTag = tag;
      return;
    }
    case "replace stale":
      return write(false, { "if-match": model.staleTag });
    case "touch":
      model.expires = exists;
      return assert.equal((await send(node.url, "POST", `/v1/kv/${key}/touch?ttl=1000&w=2`)).status, exists ? 200 : 404);
    case "read":
      return checkRead(node, model);
    case "batch": {
      const { json } = await send(node.url, "POST", "/v1/batch?w=2", { body: JSON.stringify({ operations: [{ op: "delete", key }] }) });
      model.value = undefined;
      return assert.equal(json.results[0].changed, exists);
    }
    default:
      model.value = undefined;
      return assert.equal((await DELETIONS[step](node, key)).status, exists ? 200 : 404);
  }
}

for (const [mode, options] of Object.entries(MODES)) {
  test(`with ${mode}, one client's quorum requests see each other at any node`, async (t) => {
    const { nodes, first, lagging } = await startLagging(t, options);
    let serial = 0;
    let staleSteps = 0;
    const steps = fc.array(fc.tuple(fc.constantFrom(...STEPS), fc.constantFrom(0, 1, 2, 2)), { minLength: 4, maxLength: 12 });
    const property = fc.asyncProperty(steps, async (plan) => {
      const model: Model = { key: `k${serial++}`, value: undefined, beside: [], expires: false, staleTag: '"none"' };
      for (const [step, at] of plan) {
        if (at === 2 && lagging.kv.get(model.key)?.tag !== first.kv.get(model.key)?.tag) staleSteps++;
        await play(step, nodes[at]!, first, model, serial++);
      }
      for (const node of nodes) await play("read", node, first, model, 0);
    });
    await holds(t, property);
    t.true(staleSteps > 0, "some requests have met an outdated copy");
  });

  test(`with ${mode}, deletions and conditions cover the members that a node has missed`, async (t) => {
    const { first, second, lagging } = await startLagging(t, options);
    // Several pages.
    const names = Array.from({ length: 600 }, (_, at) => String(at).padEnd(500, "."));
    for (const key of ["whole", "one"]) t.is((await changeSet(first, key, { set: names })).status, 200);
    t.is(lagging.kv.get("whole"), undefined);
    t.is((await DELETIONS["/v1"](lagging, "whole")).status, 200);
    t.like((await changeSet(lagging, "one", { remove: [names[599]!] })).json, { removed: 1, count: 599 });
    t.is((await read(second, "whole")).status, 404);

    await changeSet(lagging, "gone", { set: ["a"] });
    t.is((await DELETIONS["/v1"](first, "gone")).status, 200);
    t.not(lagging.kv.get("gone"), undefined);
    t.is((await put(lagging, "gone", 1, { "if-none-match": "*" })).status, 200);
  });

  test(`with ${mode}, a node without a quorum answers 503 in place of 404 and 412`, async (t) => {
    const { first, second, lagging } = await startLagging(t, options);
    await put(first, "session", 1);
    await put(lagging, "held", 1);
    for (const { proxy } of [first, second]) proxy.begin({ kind: "refuse" });
    for (const remove of Object.values(DELETIONS)) t.is((await remove(lagging, "session")).status, 503);
    t.is((await send(lagging.url, "POST", "/v1/kv/session/touch?ttl=5&w=2")).status, 503);
    t.is((await put(lagging, "session", 2, { "if-match": "*" })).status, 503);
    t.is((await changeSet(lagging, "set", { remove: ["a"] })).status, 503);
    t.is((await send(lagging.url, "DELETE", "/v1/kv/session")).status, 404);
    t.is((await send(lagging.url, "DELETE", "/v1/kv/session?w=4")).status, 400);
  });

  test(`with ${mode}, the base routes honour r and the version token`, async (t) => {
    const { first, lagging } = await startLagging(t, options);
    const reads = [
      (key: string) => send(lagging.url, "GET", `/store/key?key=${key}&r=2`),
      (key: string, token: string) => send(lagging.url, "GET", `/store/key?key=${key}&token=${token}`),
      (key: string, token: string) => send(lagging.url, "GET", `/store/key?key=${key}`, { headers: { "concord-token": token } }),
      (key: string) => send(lagging.url, "GET", `/key/${key}?r=2`),
      (key: string, token: string) => send(lagging.url, "GET", `/key/${key}?token=${token}`),
    ];
    for (const [at, get] of reads.entries()) {
      const key = `k${at}`;
      await put(lagging, key, "old");
      await read(first, key);
      const { json } = await send(first.url, "POST", "/store?w=2", { body: JSON.stringify({ key, value: "new" }) });
      t.deepEqual((await send(lagging.url, "GET", `/store/key?key=${key}`)).json, { value: "old" });
      t.deepEqual(Object.values((await get(key, json.token)).json), ["new"]);
    }
    for (const query of ["r=0", "r=4", "token=x"]) t.is((await send(lagging.url, "GET", `/store/key?key=k0&${query}`)).status, 400, query);
  });
}

for (const [mode, options] of Object.entries(MODES)) {
  test(`with ${mode}, the deletion of a prefix covers the keys that a node has missed`, async (t) => {
    const { first, second, lagging } = await startLagging(t, options);
    const keys = Array.from({ length: 8 }, (_, at) => `s/${at}`);
    for (const key of keys) await put(first, key, 1);
    t.like((await send(lagging.url, "DELETE", "/v1/kv?prefix=s/&w=2")).json, { deleted: keys.length });
    for (const key of keys) t.is((await read(second, key)).status, 404);
  });
}

test("on a ring, the deletion of a prefix fails if too few holders list their keys", async (t) => {
  const { first, second, lagging } = await startLagging(t, MODES["a ring"]);
  await put(first, "s/1", 1);
  for (const { proxy } of [first, second]) proxy.begin({ kind: "refuse" });
  t.regex((await send(lagging.url, "DELETE", "/v1/kv?prefix=s/&w=2")).text, /could not list the keys of 2 nodes/);
});

test("a pipelined write does not overtake a deletion that reads first", async (t) => {
  const { first, lagging } = await startLagging(t);
  await put(first, "k", "old");
  const remove = "DELETE /v1/kv/k?w=2 HTTP/1.1\r\nhost: localhost\r\n\r\n";
  const write = "PUT /v1/kv/k?w=2 HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: 3\r\n\r\nnew";
  await sendRaw(lagging.url, remove + write);
  t.is((await read(first, "k")).text, "new");
});
