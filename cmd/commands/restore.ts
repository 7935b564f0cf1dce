/** `concord restore`: creates a data folder from a backup or a damaged folder, or restores keys from a backup into a running cluster. */
import { stat } from "node:fs/promises";
import { addAbortSignal, Readable } from "node:stream";
import type { BackupReport } from "../../lib/storage/backup/contents.ts";
import { CLIENT_FLAGS, databaseIn, withClient } from "../cli/client.ts";
import { createCommand, type Sources, type Terminal, type Values } from "../cli/command.ts";
import { EXIT, Failure, filesFailure, usageFailure } from "../cli/exit.ts";
import { checkMembersPresent, checkScope, IGNORE_ABSENT } from "../cli/scope.ts";
import { namesStream } from "./files/target.ts";
import { untilInterrupted } from "../cli/interrupt.ts";
import { createProgress, type Progress } from "./files/progress.ts";
import { printable } from "../cli/terminal.ts";
import type { RestoreInto } from "./restore-into.ts";
import { createRestoreReport } from "./restore-report.ts";
import { readPartitionList } from "./ring.ts";
import { counted } from "./status.ts";

const args = {
  file: {
    type: "positional",
    required: true,
    description: "A file written by concord backup or by a scheduled backup, - for standard input, or a damaged data folder.",
  },
  data: {
    type: "string",
    required: true,
    valueHint: "DIR",
    isPath: true,
    description: "The folder to restore into. It must be new or empty.",
  },
  share: {
    type: "string",
    valueHint: "2/5",
    description: "With --data, for a partitioned cluster: restores only the second of five shares.",
  },
  node: { type: "string", valueHint: "http://localhost:8001", description: "Restores into this running node instead of a folder." },
  prefix: { type: "string", valueHint: "user/", description: "With --node: only keys with this prefix." },
  match: { type: "string", valueHint: "'user:*'", description: "With --node: only keys that match this Redis pattern, as in concord ls." },
  database: {
    type: "string",
    valueHint: "3",
    description: "With --node: only this database. Default: 0 with --prefix or --match, else all.",
  },
  lost: { type: "boolean", description: "With --node: only the keys that a damaged disk has lost. No deleted key returns." },
  partitions: { type: "string", valueHint: "7,12-15", description: "With --node: only the keys of these partitions of a ring." },
  expired: { type: "boolean", description: "With --node: also restores what has expired, with the time that it had left in the backup." },
  list: { type: "boolean", description: "With --node: prints each key to restore, overwrite or skip, and each that has expired." },
  overwrite: { type: "boolean", description: "With --node: also restores keys whose value or TTL has changed since the backup." },
  "dry-run": {
    type: "boolean",
    description: "Only checks the backup. With --node: counts the keys that would be restored, without writing.",
  },
  "ignore-absent": IGNORE_ABSENT,
  "token-file": CLIENT_FLAGS["token-file"],
  "tls-ca": CLIENT_FLAGS["tls-ca"],
  json: { type: "boolean", description: "Prints the result as JSON." },
} as const;

export const restore = createCommand({
  name: "restore",
  summary: "restores a data folder or keys from a backup",
  details: [
    "Nothing is restored unless the whole backup is intact.",
    "With only --dry-run, it verifies the file and prints its time, node and number of keys. Exit code 1: it lacks keys, or has a warning.",
    "With --data, the backup is restored into a new or empty folder. A node started on that folder gets a new identity, so it can " +
      "run alongside the original node. It then catches up with its peers, including the deletions made since the backup.",
    "A backup of a partitioned cluster holds all partitions. Restore it into one folder and let new nodes join, or, if it does not " +
      "fit on one machine, restore one --share on each and start the nodes together.",
    "With --node, keys that are missing or were lost to disk damage are written to a running node. Existing keys are unchanged unless you pass " +
      "--overwrite. The skipped keys are named: the first few, and all with --json. Keys that have expired since the backup are only counted, unless you pass --expired.",
    "Given the damaged data folder of a stopped node instead of a backup, it rescues the intact keys into --data, and lists the lost " +
      "ones. The damaged folder is only read. The new one replaces it, with the same identity. Exit code 1: something was lost.",
  ],
  args,
  unless: { data: ["node", "dry-run"] },
  typed: ["data", "share", "node", "prefix", "match", "database", "expired", "list", "overwrite", "lost", "partitions", "ignore-absent"],
  conflicts: [
    ["data", "node"],
    ["share", "node"],
    ["data", "prefix"],
    ["data", "overwrite"],
    ["data", "dry-run"],
    ["lost", "overwrite"],
  ],
  examples: [
    ["concord restore monday.backup --dry-run", "check a backup"],
    ["concord restore monday.backup --data=data/node1", "restore a data folder"],
    ["gzip -dc monday.gz | concord restore - --data=data/node1", "restore from a pipe"],
    ["concord serve --port=8001 --id=node1 --peers=http://localhost:8002", "start a node on that folder"],
    ["concord restore monday.backup --node=http://localhost:8001 --prefix=user/", "bring back deleted keys under user/ on all nodes"],
    ["concord restore monday.backup --node=http://localhost:8001 --database=3 --dry-run --list", "see what would return to database 3"],
    ["concord restore monday.backup --node=http://localhost:8001 --match=user:1 --overwrite", "roll one key back"],
    ["concord restore monday.backup --node=http://localhost:8001 --lost", "bring back what that node's disk has lost"],
    ["concord restore data/node1-damaged --data=data/node1", "rescue the intact keys of a damaged folder"],
  ],
  async run(flags, terminal, sources) {
    const { file, data, share, node, "dry-run": dryRun, json } = flags;
    const { stdin, stdout, stderr } = terminal;
    const ofKeys = ["match", "database", "expired", "list", "lost", "partitions"].find((flag) => sources.has(flag));
    if (node === undefined && ofKeys !== undefined) throw usageFailure(`--${ofKeys} needs --node, such as --node=http://localhost:8001`);
    if (data === "" && node === undefined && !dryRun) throw usageFailure("--data must be the name of a folder");
    const isStdin = await namesStream(file, stdin);
    if (isStdin && stdin.isTTY === true)
      throw usageFailure("standard input is a terminal: name a file, or pipe a backup into this command");
    const progress = createProgress("restore", stderr, "bytes");
    const onProgress = progress.show;
    const sourceOf = (stopping: AbortSignal) => {
      if (!isStdin) return { file, stopping, onProgress };
      return { file: "standard input", stopping, onProgress, input: stdin instanceof Readable ? addAbortSignal(stopping, stdin) : stdin };
    };
    if (!isStdin && (await stat(file).catch(() => undefined))?.isDirectory() === true) {
      if ((node ?? share) !== undefined || dryRun) throw usageFailure(`${file} is a folder, which can only be rescued whole, with --data`);
      return rescue(file, data, json, stdout, progress);
    }
    if (node !== undefined) return intoCluster({ ...flags, node }, sourceOf, progress, terminal, sources);
    const part = share === undefined ? undefined : readShare(share);
    const { checkBackup, restoreBackup } = await import("../../lib/storage/backup/restore.ts");
    const restored = await untilInterrupted(dryRun ? "nothing was written" : `${data} is unchanged`, (stopping) =>
      (dryRun ? checkBackup : restoreBackup)({ ...sourceOf(stopping), folder: data, share: part }).catch((error: unknown) => {
        throw filesFailure(error);
      }),
    ).finally(progress.clear);
    const origin = `${share === undefined ? "" : `share ${share} of `}the backup of ${printable(restored.node)} from ${timeOf(restored)}`;
    const text = dryRun ? `${file}: ${origin} is intact, with ${keysIn(restored)}` : `${data}: restored ${origin}`;
    stdout.write(`${json ? JSON.stringify({ ...restored, ...(dryRun ? { dryRun } : { data }) }) : text}\n`);
    const warnings = warningsOf(restored);
    for (const warning of warnings) stderr.write(`concord restore: warning: ${printable(warning)}\n`);
    return dryRun && warnings.length > 0 ? EXIT.needsFix : EXIT.done;
  },
});

async function intoCluster(
  flags: Values<typeof args> & { readonly node: string },
  sourceOf: (stopping: AbortSignal) => Pick<RestoreInto, "file" | "input" | "stopping" | "onProgress">,
  progress: Progress,
  terminal: Terminal,
  sources: Sources,
): Promise<number> {
  const { prefix = "", match, database, overwrite, expired, lost, list, json, "dry-run": dryRun } = flags;
  const scope = { prefix, database: databaseIn(database), match: await readPattern(match) };
  const partitions = flags.partitions === undefined ? undefined : readPartitionList("partitions", flags.partitions);
  if (overwrite) checkScope({ prefix, match, database }, sources, terminal);
  if (!flags["ignore-absent"])
    await withClient({ ...flags, database: undefined }, (client) => checkMembersPresent(client, dryRun, progress.log));
  const { restoreInto } = await import("./restore-into.ts");
  const report = createRestoreReport(terminal.stdout, { json, list, dryRun });
  const onKeys: typeof report.onKeys = (outcome, keys) => {
    if (list || json) progress.clear();
    return report.onKeys(outcome, keys);
  };
  const options = {
    ...scope,
    onlyLost: lost,
    partitions,
    overwrites: overwrite,
    revives: expired,
    dryRun,
    onKeys,
    onWait: progress.logWait,
  };
  const restored = await untilInterrupted("run the same command again to continue", (stopping) =>
    withClient({ ...flags, database: undefined }, (client) => restoreInto(client, { ...sourceOf(stopping), ...options })),
  ).finally(progress.clear);
  for (const note of [...report.end(restored), ...warningsOf(restored.backup).map((text) => `warning: ${text}`)]) progress.log(note);
  const [first] = restored.rejections;
  if (first === undefined) return EXIT.done;
  throw new Failure(EXIT.refused, `${counted(restored.refused, "key")} rejected, such as ${JSON.stringify(first.key)}: ${first.why}`);
}

async function readPattern(match: string | undefined): Promise<RestoreInto["match"]> {
  if (match === undefined) return undefined;
  if (match === "") throw usageFailure("--match must not be empty; '*' matches every key");
  const { parseKeyPattern } = await import("../../lib/api/commands/key-patterns.ts");
  const explained = <T>(work: () => T): T => {
    try {
      return work();
    } catch (error) {
      throw usageFailure(`--match: ${(error as Error).message.replace(/^ERR /, "")}`);
    }
  };
  const pattern = explained(() => parseKeyPattern(Buffer.from(match)));
  return { ...pattern, matches: (name) => explained(() => pattern.matches(name)) };
}

function timeOf({ begun }: BackupReport): string {
  return `${printable(begun.slice(0, 19).replace("T", " "))} UTC`;
}

function keysIn({ keys, isTorn }: BackupReport): string {
  return isTorn ? `about ${counted(keys, "key")} (a restore undoes the catch-up that its node had begun)` : counted(keys, "key");
}

function warningsOf({ lostKeys, warning }: BackupReport): string[] {
  const loss = lostKeys === 0 ? [] : [`the backup lacks ${counted(lostKeys, "key")} that its node's disk had lost`];
  return warning === undefined ? loss : [...loss, `when the backup was made, ${warning}`];
}

async function rescue(
  from: string,
  data: string,
  json: boolean,
  stdout: { write(text: string): unknown },
  progress: Progress,
): Promise<number> {
  const { rescueFolder } = await import("../../lib/storage/backup/rescue.ts");
  const rescued = await untilInterrupted(`${data} is unchanged`, (stopping) =>
    rescueFolder({ from, folder: data, stopping, onProgress: progress.show }).catch((error: unknown) => {
      throw filesFailure(error);
    }),
  ).finally(progress.clear);
  const { values } = rescued;
  const lost = [...rescued.lost].sort();
  const warnings = [...rescued.warnings];
  const lines = [
    `${data}: rescued ${counted(values, "value")} from ${from}; ${counted(lost.length, "key")} lost`,
    ...lost.map((key) => `lost: ${printable(JSON.stringify(key))}`),
    ...warnings,
  ];
  stdout.write(`${json ? JSON.stringify({ data, values, lost, warnings }) : lines.join("\n")}\n`);
  return lost.length + warnings.length === 0 ? EXIT.done : EXIT.keyMissing;
}

function readShare(text: string): { readonly number: number; readonly of: number } {
  const [number = 0, of = 0] = /^(\d{1,3})\/(\d{1,3})$/.exec(text)?.slice(1).map(Number) ?? [];
  if (number >= 1 && number <= of) return { number, of };
  throw usageFailure(`--share must be a number and the number of shares, such as 2/5, not ${JSON.stringify(text)}`);
}
