/** What clients of a released version ask for: each route, as it is meant and as it is refused, of nodes that begin empty. */
import { get } from "node:http";
import { send, type Answer } from "../support/http.ts";
import { READ_TOKEN, WRITE_TOKEN } from "../support/secrets.ts";
import { bodyOf, seenOf, type Seen } from "./seen.ts";

export interface Asked {
  /** A node without peers. */
  readonly alone: string;
  /** One with a cluster key, and these tokens. */
  readonly guarded: string;
  /** One that is up and has a peer, which is up too. */
  readonly paired: string;
  readonly peer: string;
}

type Ask = (method: string, path: string, more?: More) => Promise<Answer>;

interface More {
  readonly body?: string | undefined;
  readonly headers?: Readonly<Record<string, string | undefined>>;
  /** Tells requests apart that look alike. */
  readonly note?: string;
}

const MIB = 1024 * 1024;
const JSON_TYPE = { "content-type": "application/json" };
const TEXT_TYPE = { "content-type": "text/plain" };

/** By the request, in words. */
export async function askAll({ alone, guarded, paired, peer }: Asked): Promise<Record<string, Seen>> {
  const seen: Record<string, Seen> = {};
  const asking = (url: string, who: string): Ask => {
    return async (method, path, { body, headers = {}, note } = {}) => {
      const known = Object.entries(headers).filter((header): header is [string, string] => header[1] !== undefined);
      const answer = await send(url, method, path, { body, headers: Object.fromEntries(known) });
      const shown = [who, method, path.replace(peer, "PEER").replace(/(?<=cursor=)[\w-]{10,}/, "…"), body, note && `(${note})`]
        .filter(Boolean)
        .join(" ");
      const name = shown.length > 150 ? `${shown.slice(0, 70)}… (${shown.length} characters)` : shown;
      if (name in seen) throw new Error(`asked twice, so add a note: ${name}`);
      seen[name] = seenOf(path, answer);
      return answer;
    };
  };
  const ask = asking(alone, "");
  await askStore(ask);
  await askKey(ask);
  await askValues(ask);
  await askLists(ask);
  await askBatch(ask);
  seen["GET /v1/watch"] = await watch(alone);
  await askAbout(ask);
  await askGuarded(asking(guarded, "with tokens:"));
  await askPaired(asking(paired, "with a peer:"), peer);
  await askSecondRelease(ask, asking(paired, "with a peer:"));
  return seen;
}

/** A cluster draws its id a tick or two after its nodes have met. */
export async function hasClusterId(url: string): Promise<boolean> {
  return (await send(url, "GET", "/v1/members")).json.cluster.id !== undefined;
}

/** The base protocol. */
async function askStore(ask: Ask): Promise<void> {
  await ask("GET", "/ping");
  await ask("HEAD", "/ping");
  await ask("GET", "/store", { note: "empty" });
  await ask("GET", "/store/hash", { note: "empty" });
  await ask("POST", "/store", { body: '{"key":"hello","value":"world"}' });
  await ask("POST", "/store", { body: '{"key":"typed","value":[1.0,{"a":null}]}', headers: JSON_TYPE });
  await ask("POST", "/store", { body: '[{"key":"a","value":1},{"key":"b","value":2},{"key":"c","value":"3"}]' });
  await ask("POST", "/store?w=1", { body: '{"key":"d","value":true}' });
  await ask("GET", "/store/key?key=hello");
  await ask("GET", "/store/key", { body: '{"key":"typed"}', headers: JSON_TYPE });
  await ask("GET", "/store/key?key=nothing");
  await ask("DELETE", "/store/key?key=a");
  await ask("DELETE", "/store/key?key=a", { note: "again" });
  await ask("DELETE", "/store/key", { body: '{"key":"b"}' });
  await ask("POST", "/replicate", { body: '{"key":"replicated","value":1}' });
  await ask("POST", "/replicate", { body: '[{"key":"r1","value":1},{"key":"r2","value":2}]' });
  await ask("GET", "/store");
  await ask("GET", "/store/hash");

  for (const body of ['{"key":"hello"}', '{"value":1}', "not JSON", '{"key":"k","value":1}{}', "[1]"])
    await ask("POST", "/store", { body });
  await ask("POST", "/store", { body: JSON.stringify({ key: "k", value: "x".repeat(MIB) }) });
  await ask("POST", "/store", { body: JSON.stringify({ key: "k".repeat(1025), value: 1 }) });
  await ask("POST", "/store", { body: '{"key":"k","value":1}', headers: { "content-encoding": "gzip" }, note: "compressed" });
  await ask("POST", "/store", { body: '{"key":"k","value":1}', headers: { origin: "http://example.org" }, note: "from a page elsewhere" });
  await ask("POST", "/store?w=3", { body: '{"key":"few","value":1}' });
  await ask("POST", "/store?w=none", { body: '{"key":"k","value":1}' });
  await ask("POST", "/store?token=wrong", { body: '{"key":"k","value":1}' });
  await ask("GET", "/store/key");
  await ask("GET", `/store/key?key=${"k".repeat(1025)}`);
  await ask("GET", "/store/key?key=%ff");
  await ask("GET", `/store/key?key=${"k".repeat(9_000)}`);
  await ask("PUT", "/store", { body: "{}" });
  await ask("GET", "/replicate");
  await ask("GET", "/nothing");
  await ask("GET", "/store/hash?x=1");
}

async function askKey(ask: Ask): Promise<void> {
  await ask("POST", "/key", { body: '{"key1":"value1"}' });
  await ask("POST", "/key", { body: '{"key1":"value2"}' });
  await ask("GET", "/key/key1");
  await ask("DELETE", "/key/key1");
  await ask("DELETE", "/key/key1", { note: "again" });
  await ask("GET", "/key/key1", { note: "deleted" });
  await ask("POST", "/key", { body: '{"two":1,"keys":2}' });
  await ask("PUT", "/key/key1", { body: "x" });
}

/** Single keys under /v1. */
async function askValues(ask: Ask): Promise<void> {
  const text = "/v1/kv/v/text";
  const first = await ask("PUT", text, { body: "hello", headers: TEXT_TYPE });
  const { etag } = first.headers;
  const token = first.json.token as string;
  await ask("GET", text);
  await ask("HEAD", text);
  await ask("GET", text, { headers: { "if-none-match": etag }, note: "known" });
  await ask("GET", text, { headers: { "concord-token": token }, note: "as new as this" });
  await ask("PUT", text, { body: "x", headers: { "if-none-match": "*" }, note: "only if absent" });
  await ask("PUT", text, { body: "second", headers: { ...TEXT_TYPE, "if-match": etag }, note: "only if unchanged" });
  await ask("PUT", text, { body: "x", headers: { "if-match": etag }, note: "only if unchanged, and it was" });
  await ask("PUT", text, { body: '"third"', headers: { ...JSON_TYPE, "concord-token": token }, note: "beside what it has not seen" });
  await ask("GET", text, { note: "two values" });
  await ask("GET", `${text}?siblings`);
  await ask("GET", "/v1/conflicts");
  await ask("GET", "/v1/why/v/text");
  await ask("GET", "/v1/why/v/nothing");

  await ask("PUT", "/v1/kv/v/short?ttl=1000&w=1", { body: '{"a":1}', headers: JSON_TYPE });
  await ask("GET", "/v1/kv/v/short?r=1");
  await ask("POST", "/v1/kv/v/short/touch?ttl=2000");
  await ask("POST", "/v1/kv/v/short/touch?ttl=none");
  await ask("POST", "/v1/kv/v/nothing/touch?ttl=9");
  await ask("POST", "/v1/kv/v/count/increment");
  await ask("POST", "/v1/kv/v/count/increment", { body: '{"by":5}', headers: JSON_TYPE });
  await ask("POST", "/v1/kv/v/short/increment", { body: '{"by":5}', headers: JSON_TYPE });
  await ask("DELETE", "/v1/kv/v/short");
  await ask("DELETE", "/v1/kv/v/short", { note: "again" });
  await ask("GET", "/v1/kv/v/short", { note: "deleted" });

  await ask("PUT", "/v1/kv/k?ttl=-1", { body: "1" });
  await ask("PUT", "/v1/kv/k?unknown=1", { body: "1" });
  await ask("PUT", "/v1/kv/k?w=3", { body: "1" });
  await ask("PUT", "/v1/kv/k", { body: "{", headers: JSON_TYPE });
  await ask("PUT", "/v1/kv/k", { body: "x".repeat(MIB + 1) });
  await ask("PUT", "/v1/kv/", { body: "x" });
  await ask("PATCH", "/v1/kv/k", { body: "x" });
  await ask("GET", "/v1/nothing");
}

async function askLists(ask: Ask): Promise<void> {
  const { cursor } = (await ask("GET", "/v1/kv?prefix=v/&limit=1&values")).json as { cursor: string };
  await ask("GET", `/v1/kv?prefix=v/&limit=1&cursor=${cursor}`);
  await ask("GET", "/v1/kv?prefix=none");
  await ask("GET", "/v1/kv?limit=0");
  await ask("GET", "/v1/kv?cursor=wrong");
  await ask("GET", "/v1/conflicts?prefix=v/&limit=1");
}

async function askBatch(ask: Ask): Promise<void> {
  const batch = (...operations: object[]) => ask("POST", "/v1/batch", { body: JSON.stringify({ operations }), headers: JSON_TYPE });
  await batch(
    { op: "put", key: "v/1", value: [1], ttl: 100 },
    { op: "put", key: "v/2", value: "AP8=", encoding: "base64", contentType: "image/png" },
    { op: "touch", key: "v/1" },
    { op: "increment", key: "v/3", by: 2 },
    { op: "delete", key: "v/2" },
  );
  await batch({ op: "delete", key: "v/nothing" });
  await batch({ op: "put", key: "v/1", value: 2, ifNoneMatch: "*" });
  await batch({ op: "rename", key: "v/1" });
  await batch();
}

/** The first events of a watch that begins now. */
async function watch(url: string): Promise<Seen> {
  const text = await new Promise<string>((resolve, reject) => {
    const outgoing = get(`${url}/v1/watch?prefix=w/`, { agent: false }, (incoming) => {
      let events = "";
      incoming.setEncoding("utf8");
      incoming.on("data", (chunk: string) => {
        events += chunk;
        if (!/event: delete\ndata: .*\n\n/.test(events)) return;
        outgoing.destroy();
        resolve(events);
      });
      void send(url, "PUT", "/v1/kv/w/k?ttl=1000", { body: "1", headers: JSON_TYPE })
        .then(() => send(url, "DELETE", "/v1/kv/w/k"))
        .catch(reject);
    });
    outgoing.on("error", reject);
  });
  const parts = text.split("\n\n").filter((part) => part.includes("event:"));
  const events = parts.map((part) => ({ event: /event: (.*)/.exec(part)?.[1], data: JSON.parse(/data: (.*)/.exec(part)?.[1] ?? "") }));
  return { status: 200, headers: {}, body: bodyOf("/v1/watch", events) };
}

async function askAbout(ask: Ask): Promise<void> {
  for (const path of ["/health", "/livez", "/readyz", "/metrics", "/status", "/openapi.json", "/docs"]) await ask("GET", path);
  await ask("POST", "/scrub");
  await ask("POST", "/repair");
  await ask("POST", "/repair?peer=http://localhost:1");
  await ask("POST", "/peer", { body: "no frame" });
}

async function askGuarded(ask: Ask): Promise<void> {
  const reader = { authorization: `Bearer ${READ_TOKEN}` };
  const writer = { authorization: `Bearer ${WRITE_TOKEN}` };
  const pair = '{"key":"k","value":1}';
  for (const path of ["/ping", "/health", "/livez", "/readyz", "/store", "/v1/kv/k", "/status", "/metrics"]) await ask("GET", path);
  await ask("POST", "/store", { body: pair });
  await ask("POST", "/store", { body: pair, headers: { authorization: "Bearer unknown" }, note: "unknown token" });
  await ask("POST", "/store", { body: pair, headers: reader, note: "may read" });
  await ask("PUT", "/v1/kv/k", { body: "1", headers: reader, note: "may read" });
  await ask("POST", "/store", { body: pair, headers: writer, note: "may write" });
  await ask("GET", "/store/key?key=k", { headers: reader, note: "may read" });
  await ask("GET", "/status", { headers: reader, note: "may read" });
  await ask("POST", "/replicate", { body: pair });
  await ask("POST", "/peer", { body: "no frame" });
}

async function askPaired(ask: Ask, peer: string): Promise<void> {
  await ask("POST", "/store?w=2", { body: '{"key":"copied","value":1}' });
  await ask("PUT", "/v1/kv/copied?w=2", { body: "1", headers: JSON_TYPE });
  await ask("GET", "/v1/kv/copied?r=2");
  await ask("GET", "/v1/why/copied");
  await ask("POST", `/repair?peer=${peer}&dryRun=true`);
  await ask("POST", `/repair?peer=${peer}`);
  await ask("GET", "/status");
}

/** Routes and parameters added in 0.2.0. They come last, so that the recorded answers of 0.1.0 see the data they saw then. */
async function askSecondRelease(ask: Ask, askWithPeer: Ask): Promise<void> {
  const post = (path: string, body: object) => ask("POST", path, { body: JSON.stringify(body), headers: JSON_TYPE });
  await post("/v1/batch", { operations: ["n/a/1", "n/a/2", "n/b"].map((key) => ({ op: "put", key, value: { key } })) });
  await ask("GET", "/v1/count?prefix=n/");
  await ask("GET", "/v1/kv?prefix=n/&separator=/");
  await ask("GET", "/v1/kv?start=n/a/2&end=n/c&reverse&values");
  await post("/v1/read", { keys: ["n/b", "n/nothing"] });
  await post("/v1/read", { keys: "n/b" });
  await ask("POST", "/v1/kv/n/count/increment?ttl=1000");
  await ask("GET", "/v1/export?prefix=n/a/");
  const lines = '{"key":"n/b","value":2}\n{"key":"n/new","value":3}\n{"value":4}\n';
  for (const query of ["?dryRun", "?onlyNew", ""]) await ask("POST", `/v1/import${query}`, { body: lines });
  await ask("DELETE", "/v1/kv?prefix=n/");
  await ask("DELETE", "/v1/kv");
  await ask("POST", "/compact");
  await ask("POST", "/v1/members/leave");
  await ask("POST", "/v1/members/forget?name=nobody");
  await askWithPeer("GET", "/v1/members");
  await askWithPeer("GET", "/v1/cluster");
}
