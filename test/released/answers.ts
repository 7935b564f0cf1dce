/** The requests whose responses are recorded for each release: valid and invalid ones for each route, sent to nodes that start empty. */
import { get } from "node:http";
import { send, type TestResponse } from "../support/http.ts";
import { READ_TOKEN, WRITE_TOKEN } from "../support/secrets.ts";
import { bodyOf, toRecordedResponse, type RecordedResponse } from "./seen.ts";

export interface NodeUrls {
  /** A node without peers. */
  readonly alone: string;
  /** A node with a cluster key and tokens. */
  readonly guarded: string;
  /** A node with a live peer. */
  readonly paired: string;
  readonly peer: string;
}

type Requester = (method: string, path: string, options?: RequestOptions) => Promise<TestResponse>;

interface RequestOptions {
  readonly body?: string | undefined;
  readonly headers?: Readonly<Record<string, string | undefined>>;
  /** Distinguishes identical requests. It is part of the recorded key, so it must not change. */
  readonly note?: string;
}

const MIB = 1024 * 1024;
const JSON_TYPE = { "content-type": "application/json" };
const TEXT_TYPE = { "content-type": "text/plain" };

/** Returns the responses, keyed by a description of the request. */
export async function requestAll({ alone, guarded, paired, peer }: NodeUrls): Promise<Record<string, RecordedResponse>> {
  const seen: Record<string, RecordedResponse> = {};
  const requesterFor = (url: string, label: string): Requester => {
    return async (method, path, { body, headers = {}, note } = {}) => {
      const known = Object.entries(headers).filter((header): header is [string, string] => header[1] !== undefined);
      const response = await send(url, method, path, { body, headers: Object.fromEntries(known) });
      const shown = [label, method, path.replace(peer, "PEER").replace(/(?<=cursor=)[\w-]{10,}/, "…"), body, note && `(${note})`]
        .filter(Boolean)
        .join(" ");
      const name = shown.length > 150 ? `${shown.slice(0, 70)}… (${shown.length} characters)` : shown;
      if (name in seen) throw new Error(`duplicate request; add a note: ${name}`);
      seen[name] = toRecordedResponse(path, response);
      return response;
    };
  };
  const request = requesterFor(alone, "");
  await requestStore(request);
  await requestKey(request);
  await requestValues(request);
  await requestLists(request);
  await requestBatch(request);
  seen["GET /v1/watch"] = await watch(alone);
  await requestAdmin(request);
  await requestGuarded(requesterFor(guarded, "with tokens:"));
  await requestPaired(requesterFor(paired, "with a peer:"), peer);
  await requestSecondRelease(request, requesterFor(paired, "with a peer:"));
  await requestFourthRelease(request, requesterFor(paired, "with a peer:"));
  return seen;
}

/** A cluster generates its id a tick or two after its nodes connect. */
export async function hasClusterId(url: string): Promise<boolean> {
  return (await send(url, "GET", "/v1/members")).json.cluster.id !== undefined;
}

/** The base protocol. */
async function requestStore(request: Requester): Promise<void> {
  await request("GET", "/ping");
  await request("HEAD", "/ping");
  await request("GET", "/store", { note: "empty" });
  await request("GET", "/store/hash", { note: "empty" });
  await request("POST", "/store", { body: '{"key":"hello","value":"world"}' });
  await request("POST", "/store", { body: '{"key":"typed","value":[1.0,{"a":null}]}', headers: JSON_TYPE });
  await request("POST", "/store", { body: '[{"key":"a","value":1},{"key":"b","value":2},{"key":"c","value":"3"}]' });
  await request("POST", "/store?w=1", { body: '{"key":"d","value":true}' });
  await request("GET", "/store/key?key=hello");
  await request("GET", "/store/key", { body: '{"key":"typed"}', headers: JSON_TYPE });
  await request("GET", "/store/key?key=nothing");
  await request("DELETE", "/store/key?key=a");
  await request("DELETE", "/store/key?key=a", { note: "again" });
  await request("DELETE", "/store/key", { body: '{"key":"b"}' });
  await request("POST", "/replicate", { body: '{"key":"replicated","value":1}' });
  await request("POST", "/replicate", { body: '[{"key":"r1","value":1},{"key":"r2","value":2}]' });
  await request("GET", "/store");
  await request("GET", "/store/hash");

  for (const body of ['{"key":"hello"}', '{"value":1}', "not JSON", '{"key":"k","value":1}{}', "[1]"])
    await request("POST", "/store", { body });
  await request("POST", "/store", { body: JSON.stringify({ key: "k", value: "x".repeat(MIB) }) });
  await request("POST", "/store", { body: JSON.stringify({ key: "k".repeat(1025), value: 1 }) });
  await request("POST", "/store", { body: '{"key":"k","value":1}', headers: { "content-encoding": "gzip" }, note: "compressed" });
  await request("POST", "/store", {
    body: '{"key":"k","value":1}',
    headers: { origin: "http://example.org" },
    note: "from a page elsewhere",
  });
  await request("POST", "/store?w=3", { body: '{"key":"few","value":1}' });
  await request("POST", "/store?w=none", { body: '{"key":"k","value":1}' });
  await request("POST", "/store?token=wrong", { body: '{"key":"k","value":1}' });
  await request("GET", "/store/key");
  await request("GET", `/store/key?key=${"k".repeat(1025)}`);
  await request("GET", "/store/key?key=%ff");
  await request("GET", `/store/key?key=${"k".repeat(9_000)}`);
  await request("PUT", "/store", { body: "{}" });
  await request("GET", "/replicate");
  await request("GET", "/nothing");
  await request("GET", "/store/hash?x=1");
}

async function requestKey(request: Requester): Promise<void> {
  await request("POST", "/key", { body: '{"key1":"value1"}' });
  await request("POST", "/key", { body: '{"key1":"value2"}' });
  await request("GET", "/key/key1");
  await request("DELETE", "/key/key1");
  await request("DELETE", "/key/key1", { note: "again" });
  await request("GET", "/key/key1", { note: "deleted" });
  await request("POST", "/key", { body: '{"two":1,"keys":2}' });
  await request("PUT", "/key/key1", { body: "x" });
}

/** Single keys under /v1. */
async function requestValues(request: Requester): Promise<void> {
  const text = "/v1/kv/v/text";
  const first = await request("PUT", text, { body: "hello", headers: TEXT_TYPE });
  const { etag } = first.headers;
  const token = first.json.token as string;
  await request("GET", text);
  await request("HEAD", text);
  await request("GET", text, { headers: { "if-none-match": etag }, note: "known" });
  await request("GET", text, { headers: { "concord-token": token }, note: "as new as this" });
  await request("PUT", text, { body: "x", headers: { "if-none-match": "*" }, note: "only if absent" });
  await request("PUT", text, { body: "second", headers: { ...TEXT_TYPE, "if-match": etag }, note: "only if unchanged" });
  await request("PUT", text, { body: "x", headers: { "if-match": etag }, note: "only if unchanged, and it was" });
  await request("PUT", text, { body: '"third"', headers: { ...JSON_TYPE, "concord-token": token }, note: "beside what it has not seen" });
  await request("GET", text, { note: "two values" });
  await request("GET", `${text}?siblings`);
  await request("GET", "/v1/conflicts");
  await request("GET", "/v1/why/v/text");
  await request("GET", "/v1/why/v/nothing");

  await request("PUT", "/v1/kv/v/short?ttl=1000&w=1", { body: '{"a":1}', headers: JSON_TYPE });
  await request("GET", "/v1/kv/v/short?r=1");
  await request("POST", "/v1/kv/v/short/touch?ttl=2000");
  await request("POST", "/v1/kv/v/short/touch?ttl=none");
  await request("POST", "/v1/kv/v/nothing/touch?ttl=9");
  await request("POST", "/v1/kv/v/count/increment");
  await request("POST", "/v1/kv/v/count/increment", { body: '{"by":5}', headers: JSON_TYPE });
  await request("POST", "/v1/kv/v/short/increment", { body: '{"by":5}', headers: JSON_TYPE });
  await request("DELETE", "/v1/kv/v/short");
  await request("DELETE", "/v1/kv/v/short", { note: "again" });
  await request("GET", "/v1/kv/v/short", { note: "deleted" });

  await request("PUT", "/v1/kv/k?ttl=-1", { body: "1" });
  await request("PUT", "/v1/kv/k?unknown=1", { body: "1" });
  await request("PUT", "/v1/kv/k?w=3", { body: "1" });
  await request("PUT", "/v1/kv/k", { body: "{", headers: JSON_TYPE });
  await request("PUT", "/v1/kv/k", { body: "x".repeat(MIB + 1) });
  await request("PUT", "/v1/kv/", { body: "x" });
  await request("PATCH", "/v1/kv/k", { body: "x" });
  await request("GET", "/v1/nothing");
}

async function requestLists(request: Requester): Promise<void> {
  const { cursor } = (await request("GET", "/v1/kv?prefix=v/&limit=1&values")).json as { cursor: string };
  await request("GET", `/v1/kv?prefix=v/&limit=1&cursor=${cursor}`);
  await request("GET", "/v1/kv?prefix=none");
  await request("GET", "/v1/kv?limit=0");
  await request("GET", "/v1/kv?cursor=wrong");
  await request("GET", "/v1/conflicts?prefix=v/&limit=1");
}

async function requestBatch(request: Requester): Promise<void> {
  const batch = (...operations: object[]) => request("POST", "/v1/batch", { body: JSON.stringify({ operations }), headers: JSON_TYPE });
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

/** The first events of a new watch. */
async function watch(url: string): Promise<RecordedResponse> {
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

async function requestAdmin(request: Requester): Promise<void> {
  for (const path of ["/health", "/livez", "/readyz", "/metrics", "/status", "/openapi.json", "/docs"]) await request("GET", path);
  await request("POST", "/scrub");
  await request("POST", "/repair");
  await request("POST", "/repair?peer=http://localhost:1");
  await request("POST", "/peer", { body: "no frame" });
}

async function requestGuarded(request: Requester): Promise<void> {
  const reader = { authorization: `Bearer ${READ_TOKEN}` };
  const writer = { authorization: `Bearer ${WRITE_TOKEN}` };
  const pair = '{"key":"k","value":1}';
  for (const path of ["/ping", "/health", "/livez", "/readyz", "/store", "/v1/kv/k", "/status", "/metrics"]) await request("GET", path);
  await request("POST", "/store", { body: pair });
  await request("POST", "/store", { body: pair, headers: { authorization: "Bearer unknown" }, note: "unknown token" });
  await request("POST", "/store", { body: pair, headers: reader, note: "may read" });
  await request("PUT", "/v1/kv/k", { body: "1", headers: reader, note: "may read" });
  await request("POST", "/store", { body: pair, headers: writer, note: "may write" });
  await request("GET", "/store/key?key=k", { headers: reader, note: "may read" });
  await request("GET", "/status", { headers: reader, note: "may read" });
  await request("POST", "/replicate", { body: pair });
  await request("POST", "/peer", { body: "no frame" });
}

async function requestPaired(request: Requester, peer: string): Promise<void> {
  await request("POST", "/store?w=2", { body: '{"key":"copied","value":1}' });
  await request("PUT", "/v1/kv/copied?w=2", { body: "1", headers: JSON_TYPE });
  await request("GET", "/v1/kv/copied?r=2");
  await request("GET", "/v1/why/copied");
  await request("POST", `/repair?peer=${peer}&dryRun=true`);
  await request("POST", `/repair?peer=${peer}`);
  await request("GET", "/status");
}

/** Routes and parameters added in 0.2.0. They come last, so that they do not change the data behind the responses recorded for 0.1.0. */
async function requestSecondRelease(request: Requester, requestWithPeer: Requester): Promise<void> {
  const post = (path: string, body: object) => request("POST", path, { body: JSON.stringify(body), headers: JSON_TYPE });
  await post("/v1/batch", { operations: ["n/a/1", "n/a/2", "n/b"].map((key) => ({ op: "put", key, value: { key } })) });
  await request("GET", "/v1/count?prefix=n/");
  await request("GET", "/v1/kv?prefix=n/&separator=/");
  await request("GET", "/v1/kv?start=n/a/2&end=n/c&reverse&values");
  await post("/v1/read", { keys: ["n/b", "n/nothing"] });
  await post("/v1/read", { keys: "n/b" });
  await request("POST", "/v1/kv/n/count/increment?ttl=1000");
  await request("GET", "/v1/export?prefix=n/a/");
  const lines = '{"key":"n/b","value":2}\n{"key":"n/new","value":3}\n{"value":4}\n';
  for (const query of ["?dryRun", "?onlyNew", ""]) await request("POST", `/v1/import${query}`, { body: lines });
  await request("DELETE", "/v1/kv?prefix=n/");
  await request("DELETE", "/v1/kv");
  await request("POST", "/compact");
  await request("POST", "/v1/members/leave");
  await request("POST", "/v1/members/forget?name=nobody");
  await requestWithPeer("GET", "/v1/members");
  await requestWithPeer("GET", "/v1/cluster");
}

/** Routes and parameters added in 0.4.0. */
async function requestFourthRelease(request: Requester, requestWithPeer: Requester): Promise<void> {
  const sendJson = (method: string, path: string, body: unknown) =>
    request(method, path, { body: JSON.stringify(body), headers: JSON_TYPE });
  const values = {
    counter: 5.5,
    hash: { a: "x" },
    list: ["b", "a"],
    set: ["a"],
    zset: { a: 1, b: 2 },
    stream: [{ id: "1-1", fields: ["a", "b"] }],
  };
  for (const [type, value] of Object.entries(values)) {
    await sendJson("PUT", `/v1/kv/t/${type}?type=${type}&db=3`, value);
    await request("GET", `/v1/kv/t/${type}?db=3`);
    await request("GET", `/v1/collections/t/${type}?db=3&limit=1&reverse`);
  }
  await sendJson("POST", "/v1/collections/t/zset?db=3", { type: "zset", set: [{ name: "c", score: "inf" }], remove: ["a"] });
  await sendJson("POST", "/v1/collections/t/stream?db=3", { type: "stream", set: [{ id: "2-1", fields: ["c", "d"] }] });
  await sendJson("POST", "/v1/collections/t/hash?db=3", { type: "set", set: [{ name: "a" }] });
  await request("GET", "/v1/collections/t/zset?db=3&match=c*");
  await request("GET", "/v1/collections/t/nothing");
  await request("GET", "/v1/kv?db=3&types");
  await request("GET", "/v1/kv?db=3&match=t/*set&type=zset");
  await request("GET", "/v1/kv?db=16");
  await request("GET", "/v1/count?prefix=t/&db=all");
  await request("GET", "/v1/conflicts?db=all&types");
  await request("GET", "/v1/may-stop");
  await request("GET", "/primary");
  await request("POST", "/v1/primary");
  await requestWithPeer("GET", "/v1/preview?leave=");
}
