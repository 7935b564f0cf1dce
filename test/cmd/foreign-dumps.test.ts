/** A dump with every field that its program writes reaches a node, and the exit code tells whether anything was lost. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { importCommand } from "../../cmd/commands/files/import.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { startTestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { runWithStreams } from "./terminal.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const lines = (...records: readonly object[]): string => records.map((record) => JSON.stringify(record)).join("\n");
const END_MS = Date.UTC(2099, 0);

const riot = (about: object, ttl: unknown): string =>
  JSON.stringify([
    { key: "name", ...about, type: "string", ttl, value: "Ada" },
    { key: "empty", ...about, type: "string" },
    { key: "hash", ...about, type: "hash", value: { a: "1" } },
    { key: "set", ...about, type: "set", value: ["a"] },
    { key: "list", ...about, type: "list", value: ["a"] },
    { key: "zset", ...about, type: "zset", value: [{ score: 1.5, value: "a" }] },
    { key: "stream", ...about, type: "stream", value: [{ stream: "stream", id: "1-0", body: { a: "1" } }] },
    { key: "json", ...about, type: "ReJSON-RL", value: '{"a":1}' },
  ]);
const OF_RIOT = { "GET empty": "$", "HGET hash a": "$1", "ZSCORE zset a": "$1.5", "XLEN stream": ":1", "PERSIST name": ":1", DBSIZE: ":8" };

const etcd = (more: object, count = 1): string =>
  lines({
    header: { cluster_id: 1, member_id: 2, revision: 3, raft_term: 4 },
    kvs: [{ key: base64("name"), create_revision: 2, mod_revision: 3, version: 2, value: base64("Ada"), ...more }],
    count,
  });
const consul = (flags: number): string =>
  JSON.stringify([{ key: "name", flags, value: base64("Ada"), namespace: "default", partition: "default" }]);

const DOCUMENT = { _id: "doc", _rev: "1-a", _revisions: { start: 1, ids: ["a"] }, a: 1 };
const OF_COUCH = { "GET doc": '${"a":1}' };

// prettier-ignore
const DUMPS: Readonly<Record<string, readonly [file: string, exitCode: number, replies?: Readonly<Record<string, string>>]>> = {
  "RIOT 3": [riot({ memoryUsage: 56, ttl: -1 }, END_MS), 0, OF_RIOT],
  "RIOT 4": [riot({ event: "scan", timestamp: 1730880592559, memoryUsage: 56, ttl: -1 }, END_MS), 0, OF_RIOT],
  "RIOT-X": [riot({ event: "scan", timestamp: "2025-01-01T00:00:00.123456Z", operation: "READ" }, "2099-01-01T00:00:00Z"), 0, OF_RIOT],
  "redis-dump": [lines({ db: 0, key: "name", ttl: 600, type: "string", value: "Ada", size: 3 }), 0],
  "Cloudflare": [JSON.stringify([{ key: "name", value: base64("Ada"), base64: true, expiration: END_MS / 1000, expiration_ttl: 600 }]), 0],
  "Consul": [consul(0), 0],
  "Consul's API": [JSON.stringify([{ CreateIndex: 1, ModifyIndex: 2, LockIndex: 0, Key: "name", Flags: 0, Value: base64("Ada"), Session: "" }]), 0],
  "Consul with flags": [consul(7), 1],
  "etcd": [etcd({}), 0],
  "etcd with a lease": [etcd({ lease: 7 }), 1],
  "etcd with --limit": [etcd({}, 2), 1],
  "pouchdb-dump": [lines({ version: "1.2.6", db_type: "http", start_time: "2025", db_info: { doc_count: 1 } }, { docs: [DOCUMENT] }, { seq: 1 }), 0, OF_COUCH],
  "CouchDB": [lines({ total_rows: 1, offset: 0, update_seq: "1-a", rows: [{ id: "doc", key: "doc", value: { rev: "1-a" }, doc: DOCUMENT }] }), 0, OF_COUCH],
  "mongoexport": [lines({ _id: { $oid: "doc" }, a: 1 }), 0, OF_COUCH],
  "a table with a repeated key": ["key,value\nname,Bo\nname,Ada\n", 1],
};

test("each dump is stored, and only one that loses something exits with 1", async (t) => {
  const node = await startTestNode(t);
  const send = await connectLines(t, node.port);
  const path = join(await temporaryFolder(t), "dump");
  for (const [name, [file, expected, replies = { "GET name": "$Ada" }]] of Object.entries(DUMPS)) {
    writeFileSync(path, file);
    const { exitCode, stderr } = await runWithStreams(importCommand, [path, `--node=${node.url}`]);
    t.is(exitCode, expected, `${name}: ${stderr}`);
    for (const [line, reply] of Object.entries(replies)) t.is(await send(line), reply, `${name}: ${line}`);
    await send("FLUSHALL");
  }
});
