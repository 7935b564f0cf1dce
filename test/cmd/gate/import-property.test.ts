/** From a file to the store: whatever the format, size, encoding and chunks, the store ends up with exactly the data that was written to the file. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import * as fc from "fast-check";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { NativeWriter } from "../../../lib/client/formats/native-format.ts";
import { inChunks } from "../../client/formats/read.ts";
import { longTestIf } from "../../support/long.ts";
import { startTestNode } from "../../support/nodes.ts";
import { holds } from "../../support/property.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { runWithStreams } from "../terminal.ts";

type Entries = readonly (readonly [key: string, value: string])[];

interface Writer {
  readonly flags?: readonly string[];
  /** What the store holds for a value, if that is not the JSON string. */
  readonly stored?: (value: string) => string;
  readonly write: (entries: Entries, eol: string) => string;
}

const json = JSON.stringify;
const base64 = (text: string): string => Buffer.from(text).toString("base64");
const cell = (text: string): string => `"${text.replaceAll('"', '""')}"`;
const pairLines = (entries: Entries, eol: string): string => entries.map(([key, value]) => json({ key, value }) + eol).join("");
const wrapped = (value: string): string => json({ value });

const WRITERS: Readonly<Record<string, Writer>> = {
  concord: {
    write(entries, eol) {
      const writer = new NativeWriter();
      const [header, body] = [writer.begin(""), pairLines(entries, "\n")];
      writer.add(Buffer.from(body), entries.length);
      return (header + body + writer.end()).replaceAll("\n", eol);
    },
  },
  "JSON Lines": { write: pairLines },
  "an array of pairs": { write: (entries) => json(entries.map(([key, value]) => ({ value, key }))) },
  tuples: { write: (entries) => json(entries) },
  "an object": { write: (entries, eol) => json(Object.fromEntries(entries), null, 1).replaceAll("\n", eol) },
  "objects with --key": { flags: ["--key=id"], stored: wrapped, write: (entries) => json(entries.map(([id, value]) => ({ value, id }))) },
  CouchDB: { stored: wrapped, write: (entries) => json({ docs: entries.map(([_id, value]) => ({ value, _id })) }) },
  Consul: { stored: String, write: (entries) => json(entries.map(([key, value]) => ({ key, flags: 0, value: base64(value) }))) },
  etcd: {
    stored: String,
    write: (entries) => json({ kvs: entries.map(([key, value]) => ({ key: base64(key), value: base64(value) })), count: entries.length }),
  },
  env: { write: (entries, eol) => entries.map(([key, value]) => `${key}=${json(value)}${eol}`).join("") },
  CSV: { write: (entries, eol) => [["key", "value"], ...entries].map((row) => row.map(cell).join(",") + eol).join("") },
};

/** Detection samples 256 Ki characters, a file is read in chunks of 256 KiB, and a request holds 1 MiB. */
const BOUNDARIES = [0, 64 * 1024, 256 * 1024, 1024 * 1024];

const scenario = fc.record({
  values: fc.array(fc.string({ unit: fc.constantFrom(..."\",;\r\n '\\#{}]aé€😀") }), { minLength: 1, maxLength: 8 }),
  boundary: fc.constantFrom(...BOUNDARIES),
  /** How far before the boundary the filler ends, so that the boundary falls among the awkward values. */
  offset: fc.nat(120),
  fillerKeys: fc.constantFrom(2, 300),
  eol: fc.constantFrom("\n", "\r\n", "\r"),
  packing: fc.constantFrom("plain", "plain", "gzip", "utf-16"),
  /** Undefined for a file. */
  pipeChunks: fc.option(fc.array(fc.oneof(fc.integer({ min: 1, max: 9 }), fc.constant(65_536)), { maxLength: 6 }), {
    nil: undefined,
    freq: 2,
  }),
});

for (const [name, { flags = [], stored = json, write }] of Object.entries(WRITERS)) {
  longTestIf(flags.length > 0 || name === "CouchDB" || name === "etcd")(
    `${name}: the store holds exactly what the file holds`,
    async (t) => {
      const node = await startTestNode(t, {});
      const folder = await temporaryFolder(t);
      const file = join(folder, "input");
      const property = fc.asyncProperty(scenario, async ({ values, boundary, offset, fillerKeys, eol, packing, pipeChunks }) => {
        const filler = (length: number): Entries =>
          Array.from({ length: fillerKeys }, (_, i) => [`f${i}`, "x".repeat(1 + Math.floor((length + i) / fillerKeys))]);
        const room = Math.max(0, boundary - offset - write(filler(0), eol).length);
        const entries: Entries = [...filler(room), ...values.map((value, i) => [`k${i}`, `v${value}`] as const)];
        const text = write(entries, eol);
        const bytes =
          packing === "gzip" ? gzipSync(text) : packing === "utf-16" ? Buffer.from(`\ufeff${text}`, "utf16le") : Buffer.from(text);
        writeFileSync(file, bytes);
        const stdin = pipeChunks && inChunks(bytes, [...pipeChunks, 4_099]);
        const argv = [stdin === undefined ? file : "-", ...flags, "--replace", `--node=${node.url}`];
        const { exitCode, failure, stderr } = await runWithStreams(importCommand, argv, { stdin });
        assert.equal(exitCode, 0, failure + stderr);
        const held = node.kv.list({ limit: 1_000 }).entries.map(({ key, value }) => [key, Buffer.from(value.value).toString()] as const);
        assert.deepEqual(new Map(held), new Map(entries.map(([key, value]) => [key, stored(value)])));
      });
      await holds(t, property, { numRuns: 12 });
    },
  );
}
