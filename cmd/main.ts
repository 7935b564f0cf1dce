#!/usr/bin/env node
/**
 * The entry point, and the only place that ends the process. citty dispatches to the commands, each of which is loaded only when it runs.
 * A Failure becomes one line on standard error and an exit code (exit.ts). Any other error is a bug and shows its stack.
 */
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { setDefaultAutoSelectFamilyAttemptTimeout } from "node:net";
import { defineCommand, runCommand, type CommandDef } from "citty";
import { HELP_FLAG } from "./cli/arguments.ts";
import type { Command, Terminal } from "./cli/command.ts";
import { loadEnvFiles } from "./cli/env-file.ts";
import { environmentName, readVariable, refuseMisspelt, unknownVariables } from "./cli/environment.ts";
import { ConcordError } from "../lib/core/errors.ts";
import { withoutSecrets } from "../lib/core/secrets.ts";
import { fileError, systemError } from "../lib/core/system-errors.ts";
import { flushLines, writeLine } from "../lib/runtime/log-queue.ts";
import { EXIT, Failure, filesFailure, usageFailure } from "./cli/exit.ts";
import { renderHelp } from "./cli/help.ts";
import { suggest } from "../lib/runtime/suggest.ts";
import { createPaint, printable } from "./cli/terminal.ts";

// By default each address of a name but the last gets 250 ms to connect, which is less than a round trip on many mobile links.
setDefaultAutoSelectFamilyAttemptTimeout(2_000);

const COMMANDS: Readonly<Record<string, readonly [description: string, load: () => Promise<Command>]>> = {
  up: ["starts a local cluster", async () => (await import("./commands/up/up.ts")).up],
  serve: ["runs one node", async () => (await import("./commands/serve.ts")).serve],
  put: ["writes a value", async () => (await import("./commands/keys/kv.ts")).put],
  get: ["reads a value", async () => (await import("./commands/keys/kv.ts")).get],
  del: ["deletes a key", async () => (await import("./commands/keys/kv.ts")).del],
  ls: ["lists the keys", async () => (await import("./commands/keys/kv.ts")).ls],
  export: ["writes keys and their values to one file", async () => (await import("./commands/files/export.ts")).exportCommand],
  import: ["loads keys from a file or from Redis", async () => (await import("./commands/files/import.ts")).importCommand],
  increment: ["adds to a number", async () => (await import("./commands/increment.ts")).increment],
  lock: ["runs a command while holding a lock", async () => (await import("./commands/lock.ts")).lock],
  conflicts: ["lists the keys that hold several values", async () => (await import("./commands/conflicts.ts")).conflicts],
  resolve: ["replaces a key's conflicting values with one", async () => (await import("./commands/conflicts.ts")).resolve],
  why: ["explains which value a key shows", async () => (await import("./commands/why.ts")).why],
  console: ["runs a node with a prompt", async () => (await import("./commands/console/console.ts")).consoleCommand],
  watch: ["prints changes as they happen", async () => (await import("./commands/watch.ts")).watch],
  status: ["shows a node, its peers, and whether they agree", async () => (await import("./commands/status.ts")).status],
  members: ["lists the members of the cluster", async () => (await import("./commands/members.ts")).members],
  "may-stop": ["tells whether a node may be stopped", async () => (await import("./commands/may-stop.ts")).mayStop],
  leave: ["removes a running member safely", async () => (await import("./commands/members.ts")).leave],
  forget: ["removes a member that will not come back", async () => (await import("./commands/members.ts")).forget],
  primary: ["shows the primary, or hands the role to another node", async () => (await import("./commands/primary.ts")).primary],
  ring: ["shows which nodes hold which partitions", async () => (await import("./commands/ring.ts")).ring],
  doctor: ["checks all nodes and reports what to fix", async () => (await import("./commands/doctor.ts")).doctor],
  keygen: ["generates a cluster key, or access tokens for clients", async () => (await import("./commands/keygen.ts")).keygen],
  certs: ["generates a CA and certificates for nodes", async () => (await import("./commands/certs.ts")).certs],
  repair: ["repairs a node from a peer now", async () => (await import("./commands/repair.ts")).repair],
  scrub: ["verifies a node's stored data and repairs damage", async () => (await import("./commands/scrub.ts")).scrub],
  backup: ["backs up a running node to a file", async () => (await import("./commands/backup.ts")).backup],
  restore: ["restores a data folder or keys from a backup", async () => (await import("./commands/restore.ts")).restore],
  compact: ["shrinks a node's data file", async () => (await import("./commands/compact.ts")).compact],
  lesson: ["lists the lessons and checks their exercises", async () => (await import("./commands/lesson/lesson.ts")).lesson],
  simulate: ["tests the guarantees in simulated clusters", async () => (await import("./commands/simulate/simulate.ts")).simulateCommand],
};

const GROUPS = {
  "more on keys": ["increment", "watch", "lock", "console"],
  "concurrent writes": ["conflicts", "why", "resolve"],
  membership: ["members", "may-stop", "leave", "forget"],
  "primary and ring": ["primary", "ring"],
  security: ["keygen", "certs"],
  "backups and files": ["backup", "restore", "export", "import"],
  "checks and maintenance": ["doctor", "repair", "scrub", "compact", "simulate"],
};

/** These run until they are stopped, even after the reader of their output has gone. */
const SERVERS = ["up", "serve", "console"];

/** Their output is their work, so they end with its reader, as in `concord ls | head`. All other commands finish. */
const PRINTERS = ["get", "ls", "export", "conflicts", "why", "watch", "simulate", "backup"];

/** What other stores and shells call the commands, for suggestions. */
const SYNONYMS = new Map(
  Object.entries({
    ...{ set: "put", write: "put", read: "get", cat: "get", delete: "del", rm: "del", remove: "del", unset: "del" },
    ...{ dump: "backup", save: "backup", snapshot: "backup", load: "restore", vacuum: "compact", defrag: "compact" },
    ...{ list: "ls", keys: "ls", scan: "ls", incr: "increment", info: "status", subscribe: "watch" },
    ...{ failover: "primary", handover: "primary", master: "primary" },
    ...{ start: "up", run: "serve", server: "serve" },
  }),
);

const { stdin, stdout, stderr, env } = process;
const terminal: Terminal = { stdin, stdout, stderr, env, exit: (code) => process.exit(code) };
let exitCode: number = EXIT.done;
let prefix = "concord";
let isLogBlocked = false;

const concord = defineCommand({
  meta: { name: "concord", description: "A replicated key-value store whose nodes compare one hash and repair what differs" },
  subCommands: Object.fromEntries(
    Object.entries(COMMANDS).map(([name, [description, load]]) => [name, subCommand(name, description, load)]),
  ),
});

function subCommand(name: string, description: string, load: () => Promise<Command>): CommandDef {
  return defineCommand({
    meta: { description },
    async run({ args }) {
      prefix = `concord ${name}`;
      // A server outlives its log.
      for (const stream of [stdout, stderr])
        stream.on("error", (error: Error) => SERVERS.includes(name) || onOutputError(name, stream, error));
      const command = await load();
      await checkVariables(command, SERVERS.includes(name), args._);
      exitCode = await command.run(args._, terminal);
    },
  });
}

function onOutputError(command: string, stream: unknown, error: NodeJS.ErrnoException): void {
  if (stream !== stdout) return;
  if (error.code !== "EPIPE") exitWith(fileError("standard output", error));
  // A part of a backup is of no use.
  if (PRINTERS.includes(command)) process.exit(command === "backup" ? EXIT.brokenPipe : EXIT.done);
}

function exitAfterOutput(error: NodeJS.ErrnoException | null | undefined): void {
  if (!error || error.code === "EPIPE") process.exit(exitCode);
  // The stream's listener hears of the error only after this callback.
  setImmediate(() => process.exit(exitCode));
}

function exitWith(error: ConcordError): never {
  report(filesFailure(error));
  process.exit(exitCode);
}

async function main(words: readonly string[]): Promise<void> {
  const flagsInFiles = words.some((word) => /^--?env-file/.test(word)) ? await flagsOf(words) : [];
  const argv = loadEnvFiles(words, env, flagsInFiles);
  const [first, ...rest] = argv;
  // Other stores are started without arguments, and take their settings from these variables.
  if (first === undefined && (Boolean(env["NODE_ID"]) || words.length > 0)) return dispatch("serve", []);
  if (first === undefined) {
    exitCode = EXIT.usage;
    const hint = existsSync(".env") ? "\nThe file .env was not read. To start a node from it, run concord --env-file=.env\n" : "";
    const { reopeningHint } = await import("./cli/last-command.ts");
    stderr.write((await rootHelp(stderr)) + hint + reopeningHint());
    return;
  }
  if (first === "help" || HELP_FLAG.test(first)) {
    if (rest.length > 0) return dispatch(rest[0]!, ["--help"]);
    stdout.write(await rootHelp(stdout));
    return;
  }
  if (/^(?:-{0,2}version|-v)$/.test(first)) {
    // The package refers to itself by name, which works from the sources and from dist.
    stdout.write(`${(createRequire(import.meta.url)("concord/package.json") as { readonly version: string }).version}\n`);
    return;
  }
  if (!first.startsWith("-")) return dispatch(first, rest);
  // Flags without a command start a node.
  const flags = argv.map((word) => /^--?([\w-]+)/.exec(word)?.[1] ?? "");
  const name = wantsConsole(flags) ? "console" : "serve";
  return (await COMMANDS[name]![1]()).flags.includes(flags[0]!) ? dispatch(name, argv) : dispatch(first, rest);
}

async function flagsOf(words: readonly string[]): Promise<readonly string[]> {
  return (await COMMANDS[words.find((word) => Object.hasOwn(COMMANDS, word)) ?? "serve"]![1]()).flags;
}

/** A named node without any way to reach others gets a prompt, where `serve` would only report that --peers is missing. */
function wantsConsole(flags: readonly string[]): boolean {
  const isGiven = (flag: string): boolean => flags.includes(flag) || readVariable(env, environmentName(flag)) !== undefined;
  return flags.includes("cli-only") || (flags.includes("id") && !env["NODE_ID"] && !["peers", "join", "mqtt", "log"].some(isGiven));
}

async function dispatch(name: string, argv: readonly string[]): Promise<void> {
  if (!Object.hasOwn(COMMANDS, name)) {
    const near = SYNONYMS.get(name) ?? suggest(name, [...Object.keys(COMMANDS), "help", "version"]);
    const problem = name.startsWith("-") ? `unknown flag ${name}: put the command first` : `unknown command ${JSON.stringify(name)}`;
    throw usageFailure(
      `${problem}; ${near === undefined ? `the commands are ${Object.keys(COMMANDS).join(", ")}` : `did you mean ${near}?`}`,
    );
  }
  // `--` keeps citty from parsing the flags before the command has checked them.
  await runCommand(concord, { rawArgs: [name, "--", ...argv] });
}

/**
 * Warns about CONCORD_ variables that match no flag, which are usually typos. A variable may belong to another command, and checking that
 * loads all commands. So a short-lived command checks only the variables that resemble its own flags.
 */
async function checkVariables({ flags }: Command, isServer: boolean, argv: readonly string[]): Promise<void> {
  const known = [...flags, "node"];
  const findSuspects = (): string[] =>
    unknownVariables(env, known).filter((name) => isServer || suggest(name.replace("CONCORD_", ""), flags) !== undefined);
  let suspects = findSuspects();
  for (const [, load] of Object.values(COMMANDS)) {
    if (suspects.length === 0) break;
    known.push(...(await load()).flags);
    suspects = findSuspects();
  }
  const typed = argv.map((word) => /^--?(?:no-)?([\w-]+)/.exec(word)?.[1]);
  const untyped = flags.filter((flag) => !typed.includes(flag));
  // CONCORD_TOKENS is a switch of keygen, but beside a node it means the token file.
  if (isServer) refuseMisspelt(env, [...suspects, ...Object.keys(env).filter((name) => name === "CONCORD_TOKENS")], untyped);
  for (const name of suspects) {
    const near = suggest(name, known.map(environmentName));
    stderr.write(
      `${prefix}: the variable ${name} belongs to no flag and is ignored${near === undefined ? "" : `; did you mean ${near}?`}\n`,
    );
  }
}

function rootHelp(output: Terminal["stdout"]): Promise<string> {
  const exitCodes =
    "Exit codes: 0 success; 1 key not found (simulate: guarantee violated; lesson: goal not reached; scrub: values lost; doctor: something to fix; may-stop: no; import: records rejected); 2 usage error; 3 node unreachable or request rejected; 4 storage failure.";
  const examples = [
    ["concord up", "start three nodes on this machine (in a clone of the repository: npm start)"],
    ["concord put hello world && concord get hello", "in another terminal, write a key and read it"],
    ["concord --port=8001 --peers=URL,URL", "start one node (short for concord serve)"],
    ["concord --port=8081 --id=node1", "start one node with a prompt (short for concord console)"],
    ["concord --env-file=.env", "start one node from the variables in a file; every command accepts this flag"],
    ["node cmd/concord status", "run a command in a clone of the repository"],
    ["concord --version", "print the version"],
  ] as const;
  return renderHelp(concord, { notes: [exitCodes], examples, groups: GROUPS }, output);
}

function report(error: unknown): void {
  const fail = (code: number, message: string): void => {
    exitCode = code;
    const line = `${createPaint(stderr)("red", `${prefix}:`)} ${printable(maskingArguments(message), { keepLines: true })}\n`;
    if (isLogBlocked) writeLine(stderr, line);
    else stderr.write(line);
  };
  if (error instanceof Failure)
    return fail(error.exitCode, error.message.replace(/\s*\n\s*/g, " ") + (error.seeHelp ? ` (${prefix} --help)` : ""));
  const { stack = String(error) } = (error ?? {}) as Error;
  const native = whyNoNativeCode(stack);
  if (native !== undefined) return fail(EXIT.storage, native);
  const explained = error instanceof ConcordError ? systemError(error.cause) && error : systemError(error);
  return explained === undefined ? fail(EXIT.bug, `internal error: ${stack}`) : report(filesFailure(explained));
}

/** Any message may quote an argument, such as a URL that was taken for a file or a command. */
function maskingArguments(message: string): string {
  const urls = process.argv.flatMap((word) => /[a-z]+:\/\/.*/is.exec(word)?.[0] ?? []);
  const spellings = urls.flatMap((url) => [url, JSON.stringify(url).slice(1, -1)]);
  return spellings.reduce((text, url) => text.replaceAll(url, () => withoutSecrets(url)), message);
}

/** Explains why lmdb, the only package with native code, did not load. */
function whyNoNativeCode(stack: string): string | undefined {
  const glibc = /GLIBC_([\d.]+)' not found/.exec(stack)?.[1];
  const elsewhere = "Use a newer system or a container, such as Debian 12, Ubuntu 22.04 or RHEL 9.";
  if (glibc !== undefined) return `the storage engine needs glibc ${glibc}, and this system has an older one.\n${elsewhere}`;
  if (!/No native build was found|lmdb.*\.node\b/.test(stack)) return undefined;
  const cure = "Delete node_modules, and install again on this machine, without --omit=optional.";
  return `the storage engine lmdb has no usable native package for ${process.platform}-${process.arch} here.\n${cure}`;
}

// Such an error can also come from a library's own task. Any other keeps Node's report.
process.on("uncaughtExceptionMonitor", (error) => {
  const explained = systemError(error);
  if (explained !== undefined) exitWith(explained);
});

void main(process.argv.slice(2))
  .finally(async () => (isLogBlocked = !(await flushLines())))
  .catch(report)
  // An open timer or connection must not keep the process alive.
  .then(() => (isLogBlocked ? process.exit(exitCode) : stdout.write("", exitAfterOutput)));
