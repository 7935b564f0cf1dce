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
import { Pool } from "undici";
import { connect } from "../../../lib/client/sdk/connect.ts";

export interface Target {
  readonly url: string;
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

/** Our client sends no more requests at once, so the bare HTTP client that it is compared with does not either. */
const CLIENT_CONCURRENCY = 8;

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
  const reading = (read: (key: string) => Promise<unknown>) => async () => {
    // The last writes may have overtaken others.
    const found = await read(keyAt(Math.floor(Math.random() * Math.min(count, done - CONCURRENCY))));
    assert.equal((found as { readonly length: number }).length, valueBytes);
    return 1;
  };
  return { count, keyAt, value, writing, reading };
}

function overRedis({ url, valueBytes }: Target): Opened {
  const { value, writing, reading } = workloadOf("redis", valueBytes);
  const clients = Array.from({ length: CONCURRENCY }, () => new Redis(Number(new URL(url).port), "127.0.0.1"));
  let turn = 0;
  const next = () => clients[turn++ % clients.length]!;
  const incrementing = async () => Math.sign(await next().incr("counter"));
  const calls = { SET: writing((key) => next().set(key, value)), GET: reading((key) => next().getBuffer(key)) };
  return {
    calls: valueBytes < 1_000 ? { ...calls, "INCR of one key": incrementing } : calls,
    concurrency: CONCURRENCY,
    close: () => clients.forEach((client) => client.disconnect()),
  };
}

function overHttp({ url, valueBytes }: Target, concurrency = CONCURRENCY): Opened {
  const { value, writing, reading } = workloadOf(`http${concurrency}-`, valueBytes);
  const pool = new Pool(url, { connections: concurrency });
  const send = async (method: string, key: string, body?: string): Promise<Uint8Array> => {
    const response = await pool.request({ method, path: `/v1/kv/${key}`, headers: { "content-type": "text/plain" }, body: body ?? null });
    assert.ok(response.statusCode < 300, `${method} ${key}: ${response.statusCode}`);
    return response.body.bytes();
  };
  const calls = { PUT: writing((key) => send("PUT", key, value)), GET: reading((key) => send("GET", key)) };
  return { calls, concurrency, close: () => pool.close() };
}

function overClient({ url, valueBytes }: Target): Opened {
  const { value, writing, reading } = workloadOf("client", valueBytes);
  const store = connect({ nodes: [url], timeoutMs: 60_000 });
  const bytes = Buffer.from(value);
  const calls = { put: writing((key) => store.put(key, bytes)), get: reading((key) => store.get(key)) };
  return { calls, concurrency: CLIENT_CONCURRENCY, close: () => undefined };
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
  "undici alone": (target) => overHttp(target, CLIENT_CONCURRENCY),
  "our client": overClient,
  gRPC: overGrpc,
  files: throughFiles,
};
