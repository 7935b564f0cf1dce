/** Every way out fits its way in: a random store is copied into an empty node and back into its own. It is equal, or the loss is reported. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { ExecutionContext } from "ava";
import * as fc from "fast-check";
import { exportCommand } from "../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { bytesOfName, databasePrefix } from "../../../lib/core/data/reserved-keys.ts";
import { connectResp, type Resp } from "../../api/redis/resp-client.ts";
import { runWithStreams } from "../../cmd/terminal.ts";
import { elementsOf } from "../../../lib/core/json/json-parts.ts";
import { send } from "../../support/http.ts";
import { longTest, longTestIf } from "../../support/long.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { anyCharacter, holds } from "../../support/property.ts";
import { DAY_SECONDS, type Words } from "../kinds.ts";

/** A value with its media type, or Redis commands without their key. */
type Content = { readonly contentType: string; readonly value: Uint8Array } | { readonly commands: readonly Words[] };

const bufferOf = (some: string): Buffer => Buffer.from(some);
const text = fc.string({ unit: anyCharacter, maxLength: 6 });
const bytes = fc.uint8Array({ maxLength: 6 }).map((some) => Buffer.from(some));
const word = fc.oneof(text.map(bufferOf), bytes, fc.integer().map(String).map(bufferOf)).map((some) => some.toString("latin1"));
const words = fc.uniqueArray(word, { minLength: 1, maxLength: 4 });
const days = fc.option(
  fc.integer({ min: 1, max: 9_000 }).map((count) => String(count * DAY_SECONDS)),
  { freq: 2 },
);
const commands = (...all: Words[]): Content => ({ commands: all });

const content: fc.Arbitrary<Content> = fc.oneof(
  fc.tuple(fc.jsonValue({ maxDepth: 2 }), fc.nat(1)).map(([json, indent]) => ({
    contentType: "",
    value: Buffer.from(JSON.stringify(json, null, indent)),
  })),
  fc.record({ contentType: fc.constantFrom("text/plain", "image/png"), value: fc.oneof(bytes, text.map(bufferOf)) }),
  word.map((one) => commands(["SET", one])),
  fc.integer().map((by) => commands(["INCRBY", String(by)])),
  fc.integer().map((by) => commands(["INCRBYFLOAT", String(by / 4)])),
  words.map((all) => commands(["PFADD", ...all])),
  words.map((all) => commands(["HSET", ...all.flatMap((one) => [one, all[0]!])])),
  words.map((all) => commands(["HSET", ...all.flatMap((one) => [one, one])], ["HEXPIRE", String(DAY_SECONDS), "FIELDS", "1", all[0]!])),
  words.map((all) => commands(["SADD", ...all])),
  words.map((all) => commands(["ZADD", ...all.flatMap((one, at) => [at === 1 ? "-inf" : String(at / 4), one])])),
  words.map((all) => commands(["LPUSH", ...all, ...all])),
  words.map((all) => commands(...all.map((one, at) => ["XADD", `${at + 1}-0`, one, one]), ["XGROUP CREATE", "g", "1-0"])),
);

const anyKey = fc.oneof(
  fc.stringMatching(/^[A-Z]{1,4}$/),
  text.map((some) => `k${some}`),
  fc.constant("\u{10FFFF}\uFDD0b\\xff"),
);

const entries = fc.uniqueArray(fc.record({ key: anyKey, content, ttl: days, database: fc.constantFrom(0, 0, 0, 0, 3) }), {
  minLength: 1,
  maxLength: 8,
  selector: (entry) => entry.key,
});

type Entry = (typeof entries extends fc.Arbitrary<infer All> ? All : never)[number];

const READS: Readonly<Record<string, readonly Words[]>> = {
  string: [["GET"]],
  hash: [["HGETALL"]],
  set: [["SMEMBERS"]],
  zset: [["ZRANGE", "0", "-1", "WITHSCORES"]],
  list: [["LRANGE", "0", "-1"]],
  stream: [["XRANGE", "-", "+"], ["XINFO GROUPS"]],
};

function wordsOf(reply: Resp): string[] {
  return typeof reply === "string" ? [reply.slice(1)] : reply.items.flatMap(wordsOf);
}

async function open(t: ExecutionContext) {
  const node = await startTestNode(t);
  const redis = await connectResp(t, node.port);
  const run = async ({ key, database }: Entry, [name = "", ...others]: Words): Promise<string[]> => {
    await redis("SELECT", String(database));
    const reply = await redis(...name.split(" "), bytesOfName(key), ...others);
    assert.ok(typeof reply !== "string" || !reply.startsWith("-"), `${name}: ${JSON.stringify(reply)}`);
    return wordsOf(reply);
  };
  const write = async (entry: Entry): Promise<void> => {
    if ("commands" in entry.content) for (const command of entry.content.commands) await run(entry, command);
    else await node.kv.write([{ key: databasePrefix(entry.database) + entry.key, ...entry.content }]);
    if (entry.ttl !== null) await run(entry, ["EXPIRE", entry.ttl]);
  };
  const read = async (entry: Entry) => {
    const found = node.kv.get(databasePrefix(entry.database) + entry.key);
    if (found === undefined) return undefined;
    const [type = ""] = await run(entry, ["TYPE"]);
    const replies: string[] = [];
    for (const command of READS[type]!) replies.push(...(await run(entry, command)));
    // A hash promises no order.
    const members = type === "hash" ? replies.flatMap((name, at) => (at % 2 === 0 ? [[name, replies[at + 1]]] : [])).sort() : replies;
    const isJson = type === "string" && found.contentType === "";
    const inDays = (ms = 0): number => Math.round(ms / DAY_SECONDS / 1000);
    return {
      type: `${type} ${found.rule}`,
      ttls: [inDays(found.expiresInMs), ...[...(found.partsExpireInMs ?? [])].map(([name, ms]) => `${name} ${inDays(ms)}`)],
      contentType: found.contentType,
      // White space between JSON's tokens may go.
      value: isJson ? (JSON.parse(Buffer.from(found.value).toString()) as unknown) : members,
    };
  };
  return { ...node, write, read, clear: () => redis("FLUSHALL") };
}

type State = Awaited<ReturnType<Awaited<ReturnType<typeof open>>["read"]>>;

interface Way {
  /** Resolves with all that the user is told. */
  copy(from: TestNode, to: TestNode): Promise<string>;
  /** Whether the user was told of this difference. Without it, there must be none. */
  explains?(told: string, entry: Entry, before: NonNullable<State>, after: State): boolean;
  readonly keepsItsOwn?: boolean;
}

function piped(path: string): Way["copy"] {
  return async (from, to) => {
    const { status, text: reply } = await send(to.url, "POST", path, { body: (await send(from.url, "GET", "/store")).bytes });
    assert.equal(status, 200, reply);
    return reply;
  };
}

/** Sends each pair by itself, and resolves with the keys that were refused as counters or collections. */
async function replicated(from: TestNode, to: TestNode): Promise<string> {
  const refused: string[] = [];
  for (const body of elementsOf((await send(from.url, "GET", "/store")).text.trim())!) {
    const { status, text: reply } = await send(to.url, "POST", "/replicate", { body });
    if (status === 422) refused.push((JSON.parse(body) as { key: string }).key);
    else assert.equal(status, 200, reply);
  }
  return JSON.stringify(refused);
}

function exported(format: string): Way["copy"] {
  return async (from, to) => {
    const { bytes: stdin, stderr } = await runWithStreams(exportCommand, [`--node=${from.url}`, `--format=${format}`]);
    // An export of no keys is an empty file.
    if (stdin.length === 0) return stderr;
    const imported = await runWithStreams(importCommand, ["-", `--node=${to.url}`, `--format=${format}`], { stdin });
    assert.equal(imported.exitCode, 0, imported.stdout + imported.failure);
    return stderr;
  };
}

const warned: Way["explains"] = (told, { database }, before, after) => {
  if (after === undefined) return (database === 0 ? /(binary values|variable names) were left out/ : /databases 1 to 15/).test(told);
  if (!isDeepStrictEqual(before.ttls, after.ttls) && !/expiry times/.test(told)) return false;
  if (before.type !== after.type) return /read back as plain values/.test(told);
  if (before.contentType !== after.contentType) return /media types/.test(told);
  return isDeepStrictEqual(before.value, after.value) || /read back as strings/.test(told);
};

/** The base protocol has only database 0, as the manual says. */
const WAYS: Readonly<Record<string, Way>> = {
  "POST /store": { copy: piped("/store"), explains: (_, { database }, __, after) => database !== 0 && after === undefined },
  "POST /replicate": {
    copy: replicated,
    keepsItsOwn: true,
    explains: (told, { key, database }, _, after) =>
      after === undefined && (database !== 0 || (JSON.parse(told) as string[]).includes(key)),
  },
  "an export": { copy: exported("lines") },
  ...Object.fromEntries(["json", "csv", "env"].map((format) => [`an export as ${format}`, { copy: exported(format), explains: warned }])),
};

for (const [name, way] of Object.entries(WAYS))
  longTestIf(!name.startsWith("POST"))(`a copy by ${name} is equal, or its losses are reported`, async (t) => {
    const [source, empty] = [await open(t), await open(t)];
    const property = fc.asyncProperty(entries, async (all) => {
      await Promise.all([source.clear(), empty.clear()]);
      const states: NonNullable<State>[] = [];
      for (const entry of all) {
        await source.write(entry);
        states.push((await source.read(entry))!);
      }
      const hash = source.kv.hash();
      for (const target of [empty, source]) {
        const told = await way.copy(source, target);
        for (const [at, entry] of all.entries()) {
          const [before, after]: [NonNullable<State>, State] = [states[at]!, await target.read(entry)];
          if (way.explains?.(told, entry, before, after) !== true)
            assert.deepEqual(after, before, `${told} ${JSON.stringify([before, after])}`);
        }
      }
      if (way.keepsItsOwn === true) assert.equal(source.kv.hash(), hash);
    });
    await holds(t, property, { numRuns: 60 });
  });

longTest("values of the largest size, and larger collections, fit POST /store", async (t) => {
  const [from, to] = [await startTestNode(t), await startTestNode(t)];
  await from.kv.write([{ key: "bytes", contentType: "image/png", value: Buffer.alloc(1024 * 1024, 0xff) }]);
  const redis = await connectResp(t, from.port);
  for (const name of ["a", "b", "c"]) {
    await redis("HSET", "hash", name, name.repeat(500_000));
    await redis("RPUSH", "list", name.repeat(500_000));
  }
  await piped("/store")(from, to);
  t.true((await send(to.url, "GET", "/v1/export")).bytes.equals((await send(from.url, "GET", "/v1/export")).bytes));
});

longTestIf(false)("a repair by hand does not harm its source, also if the peer is behind", async (t) => {
  const [source, peer] = (await startCluster(t, 2)) as [TestNode, TestNode];
  const push = { kind: "push", end: "left", value: Buffer.from("job") } as const;
  await source.kv.write(
    [
      { key: "bytes", contentType: "image/png", value: Buffer.from([0xff]) },
      { key: "counter", value: undefined, increment: 5 },
      { key: "list", value: undefined, collection: { type: "list", changes: [push] } },
      { key: "session", value: Buffer.from("1"), ttlMs: 1000 * DAY_SECONDS },
    ],
    { local: true },
  );
  const shown = async () => (await send(source.url, "GET", "/v1/export")).text.replace(/"ttl":[\d.]+/, '"ttl"');
  const before = await shown();
  t.is(await replicated(source, peer), '["counter","list"]');
  await until("the nodes are equal", () => source.kv.hash() === peer.kv.hash(), [source, peer]);
  t.is(await shown(), before);
});
