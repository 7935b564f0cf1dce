/** `concord import`: loads keys from a file or a Redis server. The counts go to standard output, and everything else to standard error. */
import { FORMATS, FORMAT_NAMES } from "../../../lib/client/formats/formats.ts";
import { KeySet } from "../../../lib/client/formats/key-set.ts";
import { isRecord, type Parsed, type Rejection } from "../../../lib/client/formats/records.ts";
import type { Client } from "../../../lib/client/sdk/client.ts";
import { BINARY_KEYS } from "../../../lib/core/data/binary-keys.ts";
import { binaryPrefix, databasePrefix, splitDatabase } from "../../../lib/core/data/reserved-keys.ts";
import { environmentName } from "../../cli/environment.ts";
import { databaseIn, SEVERAL_NODES, withFailoverClient } from "../../cli/client.ts";
import { createCommand, type Sources, type Terminal, type Values } from "../../cli/command.ts";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";
import { checkMembersPresent, checkScope, IGNORE_ABSENT } from "../../cli/scope.ts";
import { openFileInput, type Input } from "./input.ts";
import { createLoader, type Tally } from "./load.ts";
import { createProgress, type Progress } from "./progress.ts";
import { openRedis } from "./redis.ts";
import { deleteOthers } from "./replace.ts";

/** --json lists more. */
const REJECTIONS_SHOWN = 20;

const args = {
  file: { type: "positional", required: false, description: "The file, or - for standard input." },
  from: {
    type: "string",
    valueHint: "redis://localhost:6379/0",
    description: "Copies the keys of a Redis server instead of a file: the database in the URL, or all. Needs the package redis.",
  },
  database: { type: "string", valueHint: "3", description: "Imports into this Redis database. The input must hold only one." },
  key: { type: "string", valueHint: "COLUMN", description: "The column that holds a table's keys, or its number if there is no header." },
  text: { type: "boolean", description: "Keeps every cell of a CSV file as a string, exactly as it is." },
  quotes: {
    type: "string",
    valueHint: "keep",
    description: "Whether a table's quotes are text (keep) or enclose cells (strip). Default: strip, but detected between tabs.",
  },
  prefix: { type: "string", valueHint: "user/", default: "", description: "Imports and replaces only keys that start with this." },
  under: { type: "string", valueHint: "app/", default: "", description: "Puts this in front of every key." },
  "only-new": { type: "boolean", description: "Leaves existing keys unchanged." },
  replace: {
    type: "boolean",
    description: "Also deletes keys that are not in the file, within --prefix, --under and the prefix of an export.",
  },
  "dry-run": { type: "boolean", description: "Counts new, changed and equal keys without writing." },
  format: { type: "string", valueHint: "NAME", description: `Overrides the detected format: ${FORMAT_NAMES.join(", ")}.` },
  encoding: {
    type: "string",
    valueHint: "windows-1252",
    description: "The text's encoding, if it is not UTF-8 and has no byte order mark.",
  },
  "ignore-absent": IGNORE_ABSENT,
  json: { type: "boolean", description: "Prints the counts, warnings and refused records as JSON." },
  ...SEVERAL_NODES,
} as const;

type Flags = Values<typeof args>;

export const importCommand = createCommand({
  name: "import",
  summary: "loads keys from a file or from Redis",
  details: [
    `Detects gzip and these formats: ${FORMATS.map(({ title, samples }) => `${title} (${samples.join(" or ")})`).join("; ")}.`,
    "The whole file is checked before the first write. Then each record is stored or refused on its own. Keys that already hold the same value are not " +
      "written, so running the command again resumes an interrupted import.",
    "Exit code 1 means that something was refused or left out, that a key was repeated, or that the input is incomplete. To restore a whole node, use concord restore.",
  ],
  args,
  conflicts: [["only-new", "replace"]],
  // A variable that was meant for another command must not make this one delete keys.
  typed: ["database", "prefix", "under", "replace"],
  examples: [
    ["concord import all.jsonl", "a file from concord export"],
    ["concord import users.csv --key=email --under=user/ --dry-run", "see what a table would change"],
    ["consul kv export | concord import -", "all keys from Consul"],
    ["concord import --from=redis://localhost:6379/0", "all keys from a Redis database"],
    ["concord import users.jsonl --replace", "reset the users to an export, deleting newer ones"],
  ],
  run,
});

async function run(flags: Flags, terminal: Terminal, sources: Sources): Promise<number> {
  const { prefix, under, database, replace } = flags;
  if (!prefix.startsWith(under) && !under.startsWith(prefix))
    throw usageFailure(`no key can start with both --under=${under} and --prefix=${prefix}`);
  // Without --replace, an empty prefix touches only the keys that the file names.
  checkScope(replace ? { prefix, under, database } : { database }, sources, terminal);
  databaseIn(flags.database);
  const progress = createProgress("import", terminal.stderr);
  let input: Input | undefined;
  try {
    const opened = (input = await openInput(flags, terminal, progress));
    progress.log(`recognised: ${opened.description}`);
    const { exportedFrom: from } = opened;
    if (from !== undefined && database === undefined)
      throw usageFailure(`this is an export of database ${from}; add --database=${from} to put it back, or --database=0 to move it`);
    const result = await withFailoverClient(flags, async (client) => {
      if (opened.mayCountTwice === true && !flags["ignore-absent"]) await checkMembersPresent(client, flags["dry-run"], progress.log);
      return load(opened, client, flags, progress);
    });
    progress.clear();
    print(result, opened, flags, terminal, progress);
    return result.refused > 0 || result.hasLeftOut || result.incomplete !== undefined || hasRepeats(result, opened)
      ? EXIT.needsFix
      : EXIT.done;
  } finally {
    progress.clear();
    await input?.close();
  }
}

function openInput(
  { file, from, database, format, encoding, key, text, quotes }: Flags,
  terminal: Terminal,
  progress: Progress,
): Promise<Input> {
  if (/^rediss?:\/\//.test(file ?? "")) throw usageFailure(`to copy a Redis server, write --from=${file}`);
  if (file === undefined && from !== undefined) return openRedis(from, database !== undefined);
  // A typed file wins over CONCORD_FROM.
  if (from !== undefined && from !== terminal.env[environmentName("from")]) throw usageFailure("give either a FILE or --from, not both");
  const options = { fileName: file, format, encoding, keyColumn: key, asText: text, quotes };
  return openFileInput(file, terminal, options, (records) => progress.show("checking the file", records));
}

interface Result extends Tally {
  /** Undefined without --replace. */
  readonly deleted: number | undefined;
  readonly warnings: ReadonlyMap<string, number>;
  readonly hasLeftOut: boolean;
  /** Why the input holds only some of its source's keys. */
  readonly incomplete: string | undefined;
}

async function load(input: Input, client: Client, flags: Flags, progress: Progress): Promise<Result> {
  const { "dry-run": dryRun, "only-new": onlyNew, replace } = flags;
  // An export has no duplicates, which saves the memory for its keys.
  const keys = replace || input.format !== "concord" ? new KeySet() : undefined;
  const loader = createLoader({ client, hasFailover: flags.node.includes(","), dryRun, onlyNew, keys, onWait: progress.logWait });
  const warnings = new Map<string, number>();
  let incomplete: string | undefined;
  let hasLeftOut = false;
  let records = 0;
  const target = databaseIn(flags.database);
  const databases = new Set([target ?? input.database ?? 0]);
  for await (const batch of input.read({
    warn: (message, count = 1, loss) => {
      hasLeftOut ||= loss === "left out";
      warnings.set(message, (warnings.get(message) ?? 0) + count);
    },
    incomplete: (reason) => {
      incomplete ??= reason;
    },
  })) {
    await loader.add(batch.flatMap((parsed) => applyPrefixes(parsed, flags, target, databases) ?? []));
    records += batch.length;
    progress.show("import", records, input.records);
  }
  const result = { ...(await loader.end()), warnings, hasLeftOut, incomplete };
  if (!replace) return { ...result, deleted: undefined };
  if (result.refused > 0 || incomplete !== undefined) return { ...result, deleted: 0 };
  if (keys!.size === 0)
    throw new Failure(EXIT.usage, "there are no keys to import, so --replace would delete all; use concord del --prefix for that");
  // Every imported key starts with both prefixes, so the longer one is the narrower scope.
  const [scope = ""] = [flags.prefix, flags.under + input.prefix].sort((a, b) => b.length - a.length);
  let deleted = 0;
  for (const database of databases) deleted += await deleteOthers(client, keys!, databasePrefix(database) + scope, dryRun);
  return { ...result, deleted };
}

/** Undefined for a key outside --prefix. Adds the key's database to `databases`. */
function applyPrefixes(parsed: Parsed, { prefix, under }: Flags, target: number | undefined, databases: Set<number>): Parsed | undefined {
  if (!isRecord(parsed)) return parsed;
  const { database, key: name } = splitDatabase(parsed.key);
  if (database === 0 && target === undefined && prefix === "" && under === "") return parsed;
  if (database !== 0 && target !== undefined)
    return { line: parsed.line, key: name, why: `the key belongs to database ${database}; import without --database` };
  const key = name.startsWith(BINARY_KEYS) ? binaryPrefix(under) + name.slice(BINARY_KEYS.length) : under + name;
  if (!key.startsWith(prefix)) return undefined;
  databases.add(target ?? database);
  return { ...parsed, key: databasePrefix(target ?? database) + key };
}

/** SCAN may return a key twice, with the same value. In a file, one record replaces the other. */
function hasRepeats({ repeated }: Tally, { format }: Pick<Input, "format">): boolean {
  return repeated > 0 && format !== "redis";
}

function print(result: Result, { format }: Input, flags: Flags, { stdout }: Terminal, { log }: Progress): void {
  const { changed, equal, kept, deleted, repeated, refused, rejections, incomplete } = result;
  const warnings = [...result.warnings].map(([message, count]) => `${message} (${count})`);
  if (hasRepeats(result, { format }))
    warnings.push(`keys were repeated; the ${flags["only-new"] ? "first" : "last"} value counts (${repeated})`);
  if (incomplete !== undefined) warnings.push(`the input is incomplete: ${incomplete}`);
  for (const warning of warnings) log(`warning: ${warning}`);
  if (flags.replace && incomplete !== undefined) log("nothing was deleted, because --replace needs complete input");
  else if (flags.replace && refused > 0) log("nothing was deleted: fix the refused records and run the command again");
  if (flags.json) {
    const counts = { new: result.new, changed, equal, kept, deleted, repeated, refused };
    // `form` and `bad` are released names.
    stdout.write(`${JSON.stringify({ form: format, dryRun: flags["dry-run"], ...counts, bad: rejections, warnings })}\n`);
    return;
  }
  for (const rejection of rejections.slice(0, REJECTIONS_SHOWN)) log(`refused: ${describe(rejection)}`);
  if (refused > REJECTIONS_SHOWN) log(`refused: ${refused - REJECTIONS_SHOWN} more; --json lists the first 1,000`);
  const counted = (count: number, what: string): string => `${count.toLocaleString("en")} ${what}`;
  const parts = [counted(result.new, "new"), counted(changed, "changed"), counted(equal, "equal")];
  if (kept > 0) parts.push(counted(kept, "left as they are"));
  if (deleted !== undefined) parts.push(counted(deleted, "deleted"));
  if (refused > 0) parts.push(counted(refused, "refused"));
  stdout.write(`${flags["dry-run"] ? "dry run: " : ""}${parts.join(", ")}\n`);
}

function describe({ line, key, database, why }: Rejection): string {
  const named = key === undefined ? "" : `key ${JSON.stringify(key.length > 100 ? `${key.slice(0, 100)}…` : key)}`;
  const place = [line > 0 ? `line ${line}` : "", named, database === undefined ? "" : `database ${database}`]
    .filter((part) => part !== "")
    .join(", ");
  return place === "" ? why : `${place}: ${why}`;
}
