#!/usr/bin/env node
/**
 * The root of the command line, and the only place that ends the process.
 *
 * Commands are loaded when they are called, so that help and a mistyped flag are answered at once. A failure is one line on standard
 * error and an exit code (exit.ts); a fault of ours shows its stack, because somebody has to find it.
 */
import { createRequire } from "node:module";
import { linesOfStrangers } from "./cli/arguments.ts";
import type { Command, Terminal } from "./cli/command.ts";
import { EXIT, Failure } from "./cli/exit.ts";
import { definitions, widthOf } from "./cli/help.ts";
import { suggest } from "./cli/suggest.ts";
import { createPaint, wrap } from "./cli/terminal.ts";

interface Listed {
  readonly summary: string;
  /** Runs until it is told to stop: it does not end with the reader of its output. */
  readonly stays?: boolean;
  load(): Promise<Command>;
}

const commands: Readonly<Record<string, Listed>> = {
  up: { summary: "a local cluster in one command", stays: true, load: async () => (await import("./commands/up/up.ts")).up },
  serve: { summary: "one node", stays: true, load: async () => (await import("./commands/serve.ts")).serve },
  put: { summary: "writes a value", load: async () => (await import("./commands/kv.ts")).put },
  get: { summary: "reads a value", load: async () => (await import("./commands/kv.ts")).get },
  del: { summary: "deletes a key", load: async () => (await import("./commands/kv.ts")).del },
  ls: { summary: "lists the keys", load: async () => (await import("./commands/kv.ts")).ls },
  export: {
    summary: "writes keys with all that they hold into one file",
    load: async () => (await import("./commands/files/export.ts")).exportCommand,
  },
  import: {
    summary: "reads keys from a file of any usual form, or from Redis",
    load: async () => (await import("./commands/files/import.ts")).importCommand,
  },
  increment: { summary: "adds to a number", load: async () => (await import("./commands/increment.ts")).increment },
  conflicts: { summary: "lists the keys that hold several values", load: async () => (await import("./commands/conflicts.ts")).conflicts },
  resolve: { summary: "settles a key that holds several values", load: async () => (await import("./commands/conflicts.ts")).resolve },
  why: { summary: "why a key shows what it shows", load: async () => (await import("./commands/why.ts")).why },
  console: {
    summary: "a node with a prompt",
    stays: true,
    load: async () => (await import("./commands/console/console.ts")).consoleCommand,
  },
  watch: { summary: "prints what changes, as it happens", load: async () => (await import("./commands/watch.ts")).watch },
  status: { summary: "a node, its peers, and whether they hold the same", load: async () => (await import("./commands/status.ts")).status },
  members: { summary: "lists the members of the cluster", load: async () => (await import("./commands/members.ts")).members },
  leave: { summary: "a member leaves the cluster in order", load: async () => (await import("./commands/members.ts")).leave },
  forget: { summary: "forgets a member that will not come back", load: async () => (await import("./commands/members.ts")).forget },
  doctor: {
    summary: "looks at all nodes from outside, and says what to mend",
    load: async () => (await import("./commands/doctor.ts")).doctor,
  },
  keygen: { summary: "makes a cluster key, or tokens for clients", load: async () => (await import("./commands/keygen.ts")).keygen },
  certs: { summary: "makes a CA and certificates for nodes", load: async () => (await import("./commands/certs.ts")).certs },
  repair: {
    summary: "repairs a node from a peer now, or tells what that would do",
    load: async () => (await import("./commands/repair.ts")).repair,
  },
  scrub: {
    summary: "has a node read all that it has stored, and put right what its disk has damaged",
    load: async () => (await import("./commands/scrub.ts")).scrub,
  },
  backup: { summary: "takes a backup from a running node into a file", load: async () => (await import("./commands/backup.ts")).backup },
  restore: { summary: "makes a data folder out of a backup", load: async () => (await import("./commands/restore.ts")).restore },
  compact: { summary: "has a node make its data file smaller", load: async () => (await import("./commands/compact.ts")).compact },
  lesson: {
    summary: "the lessons, and whether you have solved their exercises",
    load: async () => (await import("./commands/lesson/lesson.ts")).lesson,
  },
  simulate: {
    summary: "looks for broken promises in simulated clusters",
    load: async () => (await import("./commands/simulate.ts")).simulateCommand,
  },
};

/** What other stores and shells call them. */
const OTHER_NAMES: Readonly<Record<string, string>> = {
  ...{ set: "put", write: "put", read: "get", cat: "get", delete: "del", rm: "del", remove: "del", unset: "del" },
  ...{ dump: "backup", save: "backup", snapshot: "backup", load: "restore", vacuum: "compact", defrag: "compact" },
  ...{
    list: "ls",
    keys: "ls",
    scan: "ls",
    incr: "increment",
    info: "status",
    start: "up",
    run: "serve",
    server: "serve",
    subscribe: "watch",
  },
};

const HELP: ReadonlySet<string> = new Set(["--help", "-h", "-help", "help"]);
const VERSION: ReadonlySet<string> = new Set(["--version", "-v", "-version", "version"]);

const terminal: Terminal = {
  stdin: process.stdin,
  stdout: process.stdout,
  stderr: process.stderr,
  env: process.env,
  exit: (exitCode) => process.exit(exitCode),
};

async function main(argv: readonly string[]): Promise<number> {
  const [first, second] = argv;
  if (first === undefined) {
    terminal.stderr.write(renderRootHelp());
    return EXIT.usage;
  }
  if (VERSION.has(first)) {
    terminal.stdout.write(`${versionOf()}\n`);
    return EXIT.done;
  }
  if (HELP.has(first)) {
    if (second === undefined) {
      terminal.stdout.write(renderRootHelp());
      return EXIT.done;
    }
    return runCommand(second, ["--help"]);
  }
  return runCommand(first, argv.slice(1));
}

/** Flags alone start a node: those of `serve`, or with --cli-only those of `console`. */
async function withCommand(given: readonly string[]): Promise<readonly string[]> {
  const [first = ""] = given;
  if (!first.startsWith("-") || HELP.has(first) || VERSION.has(first)) return given;
  const flags = given.map((text) => /^--?([\w-]+)/.exec(text)?.[1] ?? "");
  const name = flags.includes("cli-only") ? "console" : "serve";
  const command = await commands[name]!.load();
  return command.flags.includes(flags[0]!) ? [name, ...given] : given;
}

async function runCommand(name: string, argv: readonly string[]): Promise<number> {
  const listed = Object.hasOwn(commands, name) ? commands[name] : undefined;
  if (listed === undefined) throw unknownCommand(name);
  for (const stream of [process.stdout, process.stderr]) {
    stream.on("error", (error: NodeJS.ErrnoException) => {
      // The reader has had enough: `concord ls | head`.
      if (error.code === "EPIPE" && listed.stays !== true) process.exit(EXIT.done);
    });
  }
  const command = await listed.load();
  await tellStrangeVariables(name, command);
  return command.run(argv, terminal);
}

/** A variable may be meant for another command: all are asked, if there is one that this command does not know. */
async function tellStrangeVariables(name: string, command: Command): Promise<void> {
  if (linesOfStrangers(terminal.env, command.flags).length === 0) return;
  const all = await Promise.all(Object.values(commands).map((listed) => listed.load()));
  const flags = all.flatMap((one) => one.flags);
  for (const line of linesOfStrangers(terminal.env, flags)) terminal.stderr.write(`concord ${name}: ${line}\n`);
}

function unknownCommand(name: string): Failure {
  const near = Object.hasOwn(OTHER_NAMES, name) ? OTHER_NAMES[name] : suggest(name, [...Object.keys(commands), "help", "version"]);
  const what = name.startsWith("-") ? `unknown flag ${name}: a command comes first` : `unknown command ${JSON.stringify(name)}`;
  const advice = near === undefined ? `there are ${Object.keys(commands).join(", ")}` : `did you mean ${near}?`;
  return new Failure(EXIT.usage, `${what}; ${advice}`, { seeHelp: true });
}

const EXIT_CODES =
  "Exit codes: 0 done, 1 key not there (simulate: a promise broken; lesson: a goal not reached; scrub: values lost; doctor: something to mend; import: lines refused), 2 wrong call, 3 node not reachable or it refused, 4 storage failed.";

function renderRootHelp(): string {
  const paint = createPaint(process.stdout);
  const width = widthOf(process.stdout);
  const rows = Object.entries(commands).map(([name, { summary }]) => [name, summary] as const);
  return [
    ...wrap("concord: a replicated key-value store whose nodes ping each other, compare one hash, and repair what differs", width),
    "",
    paint("bold", "Usage"),
    "  concord COMMAND [flags]",
    "  concord --port=8001 --peers=URL,URL   (the same as concord serve)",
    "",
    paint("bold", "Commands"),
    ...definitions(rows, width),
    "",
    ...wrap("concord COMMAND --help shows a command's flags, with examples; concord --version the version.", width),
    "",
    paint("bold", "To begin"),
    `  ${paint("gray", "# three nodes on this machine, and what to try with them")}`,
    "  concord up",
    `  ${paint("gray", "# the same in a clone of the repository")}`,
    "  npm start",
    `  ${paint("gray", "# and any other command there")}`,
    "  node --import=tsx cmd/main.ts status",
    "",
    ...wrap(EXIT_CODES, width),
    "",
  ].join("\n");
}

/** The package names itself, from the source and from dist alike. */
function versionOf(): string {
  const { version } = createRequire(import.meta.url)("concord/package.json") as { readonly version: string };
  return version;
}

const MORE_FILES =
  "allow this process 1024 or more, with ulimit -n 1024 in the shell that starts it or LimitNOFILE=1024 in its systemd unit";

/** The program's own files are many, and are read at its start. */
function isOutOfFiles(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && /^E[MN]FILE$/.test(String((error as NodeJS.ErrnoException).code));
}

/** One line, whatever is in the message. */
function report(error: unknown, name: string | undefined): number {
  const known = name !== undefined && Object.hasOwn(commands, name);
  const prefix = known ? `concord ${name}` : "concord";
  if (isOutOfFiles(error)) {
    terminal.stderr.write(`${prefix}: too many files are open (${error.code}): ${MORE_FILES}\n`);
    return EXIT.bug;
  }
  if (!(error instanceof Failure)) {
    terminal.stderr.write(
      `${prefix}: this should not have happened: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`,
    );
    return EXIT.bug;
  }
  const help = error.seeHelp ? ` (${prefix} --help)` : "";
  terminal.stderr.write(`${createPaint(process.stderr)("red", `${prefix}:`)} ${error.message.replace(/\s*\n\s*/g, " ")}${help}\n`);
  return error.exitCode;
}

let argv: readonly string[] = process.argv.slice(2);
void withCommand(argv)
  .then((whole) => main((argv = whole)))
  .catch((error: unknown) => report(error, argv[0]))
  // What is still open (a timer, a kept connection) must not keep the process.
  .then((exitCode) => process.stdout.write("", () => process.exit(exitCode)));
