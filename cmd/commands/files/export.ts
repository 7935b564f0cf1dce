/** `concord export`: writes keys to one file, either losslessly for `concord import` or in a format for people and other programs. */
import { NativeWriter, UNCONFIRMED } from "../../../lib/client/formats/native-format.ts";
import { LOSSY_FORMATS, LossyWriter } from "../../../lib/client/formats/writers.ts";
import type { Client } from "../../../lib/client/sdk/client.ts";
import { databasePrefix, OTHER_DATABASES } from "../../../lib/core/data/reserved-keys.ts";
import { databaseIn, SEVERAL_NODES, withFailoverClient } from "../../cli/client.ts";
import { createCommand } from "../../cli/command.ts";
import { EXIT, usageFailure } from "../../cli/exit.ts";
import { printableOutput } from "../../cli/terminal.ts";
import {
  exportedLines,
  keysChangedMeanwhile,
  keysHidingValues,
  splitLines,
  withoutLostKeys,
  withoutPrefix,
  type ExportedLines,
} from "./export-lines.ts";
import { createProgress, type Progress } from "./progress.ts";
import { RedisWriter } from "./redis-writer.ts";
import { namesStream, toFile, toOutput, type Target } from "./target.ts";

const LOSSY_NAMES = [...Object.keys(LOSSY_FORMATS), "redis"].join(", ");

export const exportCommand = createCommand({
  name: "export",
  summary: "writes keys and their values to one file",
  details: [
    "The default format is JSON Lines and keeps everything: exact bytes, media types, remaining lifetimes, conflicting values and merge policies. Its last line holds " +
      "the key count and a checksum, so concord import notices a truncated file. Writes made during the export may or may not be included.",
    "--format=json, csv and env are for people and other programs. They report on standard error what they leave out or change. In csv, an apostrophe is put before cells that a spreadsheet would run as formulas.",
    "--format=redis writes commands for redis-cli --pipe, which fill an empty Redis 7 or Valkey with all types, TTLs, databases and consumer groups. It counts on standard error what Redis cannot hold.",
    "For a snapshot of a whole node, use concord backup.",
  ],
  args: {
    prefix: { type: "string", valueHint: "user/", default: "", description: "Exports only keys that start with this." },
    database: { type: "string", valueHint: "3", description: "Exports only this Redis database, with its keys as its clients spell them." },
    out: {
      type: "string",
      valueHint: "FILE",
      isPath: true,
      description: "Writes to this file instead of standard output (-). It appears only when it is complete, and keeps its owner and mode.",
    },
    format: { type: "string", valueHint: "csv", description: `${LOSSY_NAMES}, or lines, which is the default and keeps everything.` },
    json: { type: "boolean", description: "The same as --format=json." },
    ...SEVERAL_NODES,
  },
  conflicts: [["format", "json"]],
  examples: [
    ["concord export --out=all.jsonl", "everything"],
    ["concord export --prefix=user/ | gzip > users.jsonl.gz", "the users, compressed"],
    ["concord export --prefix=user/ --format=csv --out=users.csv", "for a spreadsheet"],
    ["concord export --prefix=app/ --format=env --out=.env", "app/PORT as PORT"],
    ["concord export --format=redis | redis-cli --pipe", "into Redis"],
  ],
  async run({ prefix, database, out = "-", format = "lines", json, ...connection }, { stdout, stderr }) {
    const writer = createWriter(json ? "json" : format, prefix, databaseIn(database));
    const progress = createProgress("export", stderr);
    const target = (await namesStream(out, stdout)) ? toOutput(printableOutput(stdout)) : await toFile(out);
    const job: ExportJob = {
      databasePrefix: databasePrefix(databaseIn(database) ?? 0),
      prefix,
      isWhole: database === undefined && prefix === "",
      showsTotal: stderr.isTTY === true,
      writer,
      target,
      progress,
    };
    let gaps: Gaps;
    try {
      gaps = await withFailoverClient(connection, (client) => exportKeys(client, job));
      await target.finish();
    } catch (error) {
      await target.discard();
      throw error;
    } finally {
      progress.clear();
    }
    const warnings = writer.warnings();
    for (const warning of warnings) progress.log(`warning: ${warning}`);
    if (warnings.length > 0) progress.log("an export without --format keeps everything");
    const problems = describeGaps(gaps);
    for (const problem of problems) progress.log(problem);
    return problems.length > 0 || gaps.inOtherDatabases > 0 || writer.hasLeftOut?.() === true ? EXIT.needsFix : EXIT.done;
  },
});

interface ExportJob {
  /** What the node puts before the keys of the chosen database. */
  readonly databasePrefix: string;
  readonly prefix: string;
  /** No flag narrows the export. */
  readonly isWhole: boolean;
  readonly showsTotal: boolean;
  readonly writer: Writer;
  readonly target: Target;
  readonly progress: Progress;
}

/** What an export lacks. Keys are JSON strings. */
interface Gaps {
  /** The number of keys that the node's disk has lost. */
  lost: number;
  /** The keys whose hidden values were left out. */
  readonly hiding: Set<string>;
  /** The collections that have changed while they were read in pieces. */
  readonly changed: string[];
  /** The node cannot tell whether it has all of the cluster's keys. */
  readonly isUnconfirmed: boolean;
  /** The number of keys in the databases that the format cannot hold. */
  inOtherDatabases: number;
}

async function exportKeys(client: Client, job: ExportJob): Promise<Gaps> {
  const { isWhole, writer, target, progress } = job;
  const storedPrefix = job.databasePrefix + job.prefix;
  const total = job.showsTotal ? await countKeys(client, storedPrefix) : undefined;
  const status = await client.store.status().catch(() => undefined);
  const gaps: Gaps = { lost: 0, hiding: new Set(), changed: [], isUnconfirmed: status?.firstCopy === "unconfirmed", inOtherDatabases: 0 };
  let keys = 0;
  await target.write(writer.begin);
  for (const prefix of isWhole && writer.keepsDatabases ? [storedPrefix, OTHER_DATABASES] : [storedPrefix]) {
    for await (const received of exportedLines(client, prefix, writer.takesParts === true, progress.logWait)) {
      const lines = withoutPrefix(withoutLostKeys(received), job.databasePrefix);
      gaps.lost += received.count - lines.count;
      for (const key of keysHidingValues(lines)) gaps.hiding.add(key);
      gaps.changed.push(...keysChangedMeanwhile(lines));
      await target.write(writer.add(lines));
      keys += lines.count;
      progress.show("export", keys, total);
    }
  }
  await target.write(writer.end(gaps.lost, gaps.isUnconfirmed));
  if (isWhole && !writer.keepsDatabases) gaps.inOtherDatabases = (await countKeys(client, OTHER_DATABASES)) ?? 0;
  if (gaps.inOtherDatabases > 0)
    progress.log(`warning: the databases 1 to 15 were left out (${gaps.inOtherDatabases}); export each with --database`);
  return gaps;
}

function describeGaps({ lost, hiding, changed, isUnconfirmed }: Gaps): string[] {
  const problems: string[] = [];
  if (hiding.size > 0) {
    const which = `${hiding.size}, such as ${[...hiding][0]}`;
    problems.push(`warning: keys with a conflict were exported without their hidden values (${which}); see concord conflicts`);
  }
  for (const key of changed)
    problems.push(
      `${key} may lack members: it is too large to read at once, and has changed meanwhile; pause its writers, or take a backup`,
    );
  if (isUnconfirmed) problems.push(`keys may be missing: ${UNCONFIRMED} (see concord doctor)`);
  if (lost > 0) problems.push(`${lost} keys are missing: the node's disk lost them, and no peer has sent them yet (see concord status)`);
  return problems;
}

interface Writer {
  /** Keys keep the prefix of their database, from which an import restores it. */
  readonly keepsDatabases: boolean;
  /** A large collection may come as several lines. */
  readonly takesParts?: boolean;
  readonly begin: string;
  add(lines: ExportedLines): string | Uint8Array;
  end(lostKeys: number, isUnconfirmed: boolean): string | Uint8Array;
  warnings(): string[];
  /** Whether a key or a record is missing. */
  hasLeftOut?(): boolean;
}

function createWriter(name: string, prefix: string, database: number | undefined): Writer {
  if (name === "lines" || name === "jsonl") {
    const native = new NativeWriter();
    return {
      keepsDatabases: true,
      begin: native.begin(prefix, database),
      add({ bytes, count }) {
        native.add(bytes, count);
        return bytes;
      },
      end: (lostKeys, isUnconfirmed) => native.end(lostKeys, isUnconfirmed),
      warnings: () => [],
    };
  }
  if (name === "redis") {
    const redis = new RedisWriter();
    return {
      keepsDatabases: true,
      takesParts: true,
      begin: "",
      add: ({ bytes }) =>
        Buffer.from(
          splitLines(bytes).reduce((text, line) => text + redis.write(line), ""),
          "latin1",
        ),
      end: () => Buffer.from(redis.end(), "latin1"),
      warnings: () => describeWarnings(redis.warnings),
      hasLeftOut: () => redis.hasLeftOut,
    };
  }
  const format = Object.hasOwn(LOSSY_FORMATS, name) ? LOSSY_FORMATS[name] : undefined;
  if (format === undefined) throw usageFailure(`--format=${name} is unknown; the formats are ${LOSSY_NAMES} and lines`);
  const lossy = new LossyWriter(format, prefix);
  return {
    keepsDatabases: false,
    begin: format.begin,
    add: ({ bytes }) => splitLines(bytes).reduce((text, line) => text + lossy.write(line), ""),
    end: () => format.end,
    warnings: () => describeWarnings(lossy.warnings),
    hasLeftOut: () => lossy.hasLeftOut,
  };
}

function describeWarnings(warnings: LossyWriter["warnings"]): string[] {
  return [...warnings].map(([message, { count, key }]) => `${message} (${count}, such as ${JSON.stringify(key)})`);
}

async function countKeys(client: Client, prefix: string): Promise<number | undefined> {
  const { status, text } = await client.request("GET", `/v1/count?prefix=${encodeURIComponent(prefix)}`);
  return status === 200 ? (JSON.parse(text) as { readonly count: number }).count : undefined;
}
