/** The same reads and writes through each interface, with the client library that its users have. Every reply is checked. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { credentials, loadPackageDefinition, type GrpcObject, type ServiceClientConstructor } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { Redis } from "ioredis";
import { Keyv } from "keyv";
import { Pool } from "undici";
import { createStorage } from "unstorage";
import type { KeyvConcord } from "../../../lib/client/adapters/keyv.ts";
import type { concordDriver } from "../../../lib/client/adapters/unstorage.ts";
import type { connect } from "../../../lib/client/sdk/connect.ts";

/** Of the same build as the nodes. */
export interface Library {
  readonly connect: typeof connect;
  readonly KeyvConcord: typeof KeyvConcord;
  readonly concordDriver: typeof concordDriver;
}

export interface Target {
  readonly url: string;
  readonly library: Library;
  /** The compiled command line. */
  readonly program: string;
  /** For files. */
  readonly folder: string;
  readonly valueBytes: number;
}

/** Each call resolves with the number of keys that it has read or written. */
export interface Calls {
  readonly [name: string]: () => Promise<number>;
}

export interface Opened {
  /** Writes come first, so that reads find their keys. */
  readonly calls: Calls;
  /** How many calls run at a time. */
  readonly concurrency: number;
  close(): unknown;
}

const CONCURRENCY = 50;

const TTL_MS = 3_600_000;

/** Values of all sizes add up to at most this. */
const DATA_BYTES = 10_000_000;
const KEYS_MAX = 10_000;

/** Writes go through the keys in turn. Reads choose among those that were written. */
function workloadOf(prefix: string, valueBytes: number) {
  const count = Math.min(KEYS_MAX, DATA_BYTES / valueBytes);
  const keyAt = (at: number): string => `${prefix}${valueBytes}:${at}`;
  let [started, done] = [0, 0];
  const value = randomBytes(valueBytes).toString("base64url").slice(0, valueBytes);
  const writing = (write: (key: string) => Promise<unknown>) => async () => {
    await write(keyAt(started++ % count));
    done++;
    return 1;
  };
  /** The last writes may have overtaken others. */
  const writtenKey = (): string => keyAt(Math.floor(Math.random() * Math.min(count, Math.max(1, done - CONCURRENCY))));
  const touching = (touch: (key: string) => Promise<unknown>) => async () => {
    assert.ok(await touch(writtenKey()));
    return 1;
  };
  const reading = (read: (key: string) => Promise<unknown>) => async () => {
    const found = await read(writtenKey());
    assert.equal((found as { readonly length: number }).length, valueBytes);
    return 1;
  };
  return { count, keyAt, value, writing, touching, reading };
}

function overRedis({ url, valueBytes }: Target, connections = CONCURRENCY): Opened {
  const { value, writing, touching, reading } = workloadOf(`redis${connections}-`, valueBytes);
  const clients = Array.from({ length: connections }, () => new Redis(Number(new URL(url).port), "127.0.0.1"));
  let turn = 0;
  const next = () => clients[turn++ % clients.length]!;
  const incrementing = async () => Math.sign(await next().incr("counter"));
  const calls = { SET: writing((key) => next().set(key, value)), GET: reading((key) => next().getBuffer(key)) };
  const small = {
    PEXPIRE: touching((key) => next().pexpire(key, TTL_MS)),
    INCR: writing((key) => next().incr(`${key}+`)),
    "INCR of one key": incrementing,
    "SET, and then DEL": writing((key) =>
      next()
        .set(key, value)
        .then(() => next().del(key)),
    ),
  };
  return {
    calls: valueBytes < 1_000 ? { ...calls, ...small } : calls,
    concurrency: CONCURRENCY,
    close: () => clients.forEach((client) => client.disconnect()),
  };
}

function overHttp({ url, valueBytes }: Target): Opened {
  const { value, writing, reading } = workloadOf("http", valueBytes);
  const pool = new Pool(url, { connections: CONCURRENCY });
  const send = async (method: string, key: string, body?: string): Promise<Uint8Array> => {
    const response = await pool.request({ method, path: `/v1/kv/${key}`, headers: { "content-type": "text/plain" }, body: body ?? null });
    assert.ok(response.statusCode < 300, `${method} ${key}: ${response.statusCode}`);
    return response.body.bytes();
  };
  const calls = { PUT: writing((key) => send("PUT", key, value)), GET: reading((key) => send("GET", key)) };
  return { calls, concurrency: CONCURRENCY, close: () => pool.close() };
}

function overClient({ url, library, valueBytes }: Target, concurrency = CONCURRENCY): Opened {
  const { value, writing, touching, reading } = workloadOf(`client${concurrency}-`, valueBytes);
  const store = library.connect({ nodes: [url], timeoutMs: 60_000 });
  const calls = { put: writing((key) => store.put(key, value)), get: reading((key) => store.get(key)) };
  const small = {
    touch: touching((key) => store.touch(key, TTL_MS)),
    increment: writing((key) => store.increment(`${key}+`)),
    "increment of one key": writing(() => store.increment("client counter")),
    "put of one key": writing(() => store.put("busy", value)),
    "put, and then delete": writing((key) => store.put(key, value).then(() => store.delete(key))),
  };
  return { calls: valueBytes < 1_000 && concurrency > 1 ? { ...calls, ...small } : calls, concurrency, close: () => undefined };
}

function overAdapters({ url, library, valueBytes }: Target): Opened {
  const [ofKeyv, ofStorage] = [workloadOf("keyv", valueBytes), workloadOf("item", valueBytes)];
  const keyv = new Keyv({ store: new library.KeyvConcord({ nodes: [url], timeoutMs: 60_000 }) });
  const storage = createStorage({ driver: library.concordDriver({ nodes: [url], timeoutMs: 60_000 }) });
  const calls = {
    "Keyv's set": ofKeyv.writing((key) => keyv.set(key, ofKeyv.value)),
    "unstorage's setItem": ofStorage.writing((key) => storage.setItem(key, ofStorage.value)),
  };
  return { calls, concurrency: CONCURRENCY, close: () => undefined };
}

function overGrpc({ url, valueBytes }: Target): Opened {
  const { value, writing, reading } = workloadOf("grpc", valueBytes);
  const services = loadPackageDefinition(loadSync("lib/grpc/proto/kvstore.proto"))["kvstore"] as GrpcObject;
  const client = new (services["KvStore"] as ServiceClientConstructor)(new URL(url).host, credentials.createInsecure());
  const [put, get] = ["Put", "Get"].map((name) => promisify(client[name]!.bind(client)) as (request: object) => Promise<GrpcReply>);
  const calls = {
    Put: writing(async (key) => assert.ok((await put!({ key, value })).success)),
    Get: reading(async (key) => (await get!({ key })).versions[0]!.value),
  };
  return { calls, concurrency: CONCURRENCY, close: () => client.close() };
}

interface GrpcReply {
  readonly success: boolean;
  readonly versions: readonly { readonly value: string }[];
}

/** An import skips equal values, so each gets a new file. Five times the usual data keeps the command's start from dominating. */
function throughFiles({ url, program, folder, valueBytes }: Target): Opened {
  const { count, keyAt } = workloadOf("file", valueBytes);
  const keys = Array.from({ length: 5 * count }, (_, at) => keyAt(at));
  const file = join(folder, "keys.jsonl");
  const run = (...words: string[]) => promisify(execFile)(process.execPath, [program, ...words, `--node=${url}`]).then(() => keys.length);
  const load = async (): Promise<number> => {
    const { value } = workloadOf("file", valueBytes);
    await writeFile(file, keys.map((key) => `{"key":"${key}","value":"${value}"}\n`).join(""));
    return run("import", file);
  };
  return {
    calls: { import: load, export: () => run("export", `--prefix=file${valueBytes}:`, `--out=${file}`) },
    concurrency: 1,
    close: () => undefined,
  };
}

export const INTERFACES: Readonly<Record<string, (target: Target) => Opened>> = {
  Redis: overRedis,
  HTTP: overHttp,
  "Redis, one connection": (target) => overRedis(target, 1),
  "our client": overClient,
  "our client, one call at a time": (target) => overClient(target, 1),
  "our adapters": overAdapters,
  gRPC: overGrpc,
  files: throughFiles,
};
