/**
 * Runs Redis's own test suite against a node, in external-server mode. The suite comes from Debian's source package, fetched into a
 * temporary folder.
 *
 * Some tests fail because of the deliberate differences listed in examples/manual/redis-differences.md. Every failure must match one of the known
 * reasons, or the section fails.
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { FETCHED } from "../torture/tools.ts";
import { startServer, type Section } from "./section.ts";

const UNITS = [
  "unit/type/string",
  "unit/type/incr",
  "unit/type/hash",
  "unit/type/set",
  "unit/type/list",
  "unit/type/list-2",
  "unit/type/list-3",
  "unit/type/zset",
  "unit/type/stream",
  "unit/type/stream-cgroups",
  "unit/hyperloglog",
  "unit/bitops",
  "unit/bitfield",
  "unit/expire",
  "unit/scan",
  "unit/keyspace",
] as const;

const FOLDER = join(FETCHED, "redis-source");

/** Takes many minutes. */
const SKIPPED = ["--skiptest", "XRANGE fuzzing"];

/** The suite's tags to skip for an external server. Ordinary clients do not use DEBUG or Redis replication. */
const OPTIONS = ["--ignore-encoding", "--ignore-digest", "--durable", "--tags", "-needs:debug -needs:pfdebug -needs:repl"];

/** The timeout for one unit. The set unit takes minutes on a slow machine, because it adds thousands of elements one by one. */
const UNIT_MS_MAX = 900_000;

export const section: Section = {
  what: "Redis's own test suite",
  debian: { tcl: ["tclsh", "/dev/null"] },
  npm: {},
  prepare: fetchSuite,
  run: runSuite,
};

/** The known reasons for failures, with a pattern for the test's output. */
const REASONS: readonly (readonly [why: string, found: RegExp])[] = [
  ["a consumer that waits on a deleted stream gets Redis 7.2's error, not 7.0's", /'(?:NOGROUP|WRONGTYPE) .*no longer exists/],
  ["INFO has no counts of errors", /errorrstat/],
  ["LCS and SWAPDB are not supported", /ERR SWAPDB is not supported|unknown command 'LCS'/],
  [
    "Redis's administration: DUMP, DEBUG, CONFIG SET, CLIENT UNBLOCK",
    /ERR (?:DUMP|RESTORE) is not supported|unknown (?:sub)?command '(?:DEBUG|UNBLOCK)'|no such variable|ERR CONFIG SET takes/,
  ],
  ["a blocked client is served after the push has been answered", /Linked LMOVEs|Circular BRPOPLPUSH/],
  ["a failed SWAPDB test leaves its client blocked for some seconds", /with 0.001 timeout.*Timeout waiting for blocked clients/],
  ["a score is printed with the fewest digits", /ZM?SCORE - .*Expected '0\.\d+' to be equal to '0\.\d+'/],
  ["adding a member that is already there aborts a WATCH", /SMOVE only notify dstset/],
  ["GET and MGET of a set give its JSON", /MGET against non-string key/],
  ["trimming with ~ is exact", /X(?:ADD|TRIM) with LIMIT delete entries no more than limit|XTRIM with MAXLEN option basic test/],
  ["PFCOUNT does not store its result", /PFCOUNT cache invalidation/],
  ["INFO has no count of changes since the last snapshot", /only increase dirty/],
  ["counters are limited to 2^53 - 1", /the sum would be over 2\^53/],
  ["a key expires within a hundred years", /PEXPIREAT with big integer works/],
  ["the error message is more detailed than in Redis", /to (?:equal or )?match .*(?:ERR|value is|wrong number)/],
];

async function runSuite(print: (line: string) => void): Promise<boolean> {
  await skipSetupSteps(sourceFolder()!);
  const failed = new Map<string, number>();
  let [passed, all, unexplained] = [0, 0, 0];
  for (const unit of UNITS) {
    const results = await runUnit(unit);
    const missed = results.filter(({ problem }) => problem !== undefined);
    print(`  ${unit}: ${results.length - missed.length} of ${results.length} tests pass`);
    passed += results.length - missed.length;
    all += results.length;
    for (const { name, problem } of missed) {
      const why = REASONS.find(([, found]) => found.test(`${name}: ${problem}`))?.[0];
      if (why !== undefined) failed.set(why, (failed.get(why) ?? 0) + 1);
      else print(`  ✘ ${name}: ${problem}`);
      if (why === undefined) unexplained++;
    }
    if (results.length === 0) unexplained++;
  }
  print(`  ${passed} of ${all} pass, ${((100 * passed) / all).toFixed(0)} %. Of the others:`);
  for (const [why, count] of failed) print(`  ${String(count).padStart(4)}  ${why}`);
  return unexplained === 0;
}

interface Result {
  readonly name: string;
  /** Undefined if the test passed. */
  readonly problem: string | undefined;
}

function sourceFolder(): string | undefined {
  const name = existsSync(FOLDER) ? readdirSync(FOLDER).find((one) => /^redis-\d/.test(one)) : undefined;
  return name === undefined ? undefined : join(FOLDER, name);
}

/** Uses apt with its own sources list, so that the system's list is not changed. */
async function fetchSuite(): Promise<void> {
  if (sourceFolder() !== undefined) return;
  const lists = join(FOLDER, "lists");
  await mkdir(join(lists, "partial"), { recursive: true });
  const keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
  await writeFile(join(FOLDER, "sources.list"), `deb-src [signed-by=${keyring}] http://deb.debian.org/debian bookworm main\n`);
  const options = [`Dir::Etc::sourcelist=${FOLDER}/sources.list`, "Dir::Etc::sourceparts=/dev/null", `Dir::State::lists=${lists}`];
  const given = options.flatMap((option) => ["-o", option]);
  run("apt-get", [...given, "update"]);
  run("apt-get", [...given, "source", "--download-only", "redis"]);
  const archive = readdirSync(FOLDER).find((name) => name.endsWith(".orig.tar.gz"));
  run("tar", ["xf", archive ?? "redis.orig.tar.gz"]);
}

/**
 * Patches out two setup steps that do not affect the tests: flushing functions, which a node does not have, and configuring snapshots
 * and the memory encoding of small values.
 */
async function skipSetupSteps(folder: string): Promise<void> {
  const [server, helper] = [join(folder, "tests/support/server.tcl"), join(folder, "tests/test_helper.tcl")];
  await writeFile(server, readFileSync(server, "latin1").replace("    r function flush\n", ""), "latin1");
  const layout =
    "    if {[lindex $args 0] eq {config} && [regexp {ziplist|listpack|intset|list-compress|set save|node-max-entries 2$} $args]} { return {layout 0} }\n";
  const text = readFileSync(helper, "latin1");
  if (!text.includes(layout))
    await writeFile(
      helper,
      text.replace("proc r {args} {\n", (head) => head + layout),
      "latin1",
    );
}

function run(program: string, args: readonly string[]): void {
  const { status, stderr, error } = spawnSync(program, args, { cwd: FOLDER, encoding: "utf8" });
  if (status === 0) return;
  throw new Error(`${program} could not fetch Debian's source package redis: ${error?.message ?? stderr.trim().split("\n").at(-1)}`);
}

/** Each unit has a node of its own. */
async function runUnit(unit: string): Promise<Result[]> {
  const node = await startServer({ valueBytesMax: 8 * 1024 * 1024 });
  const external = ["--host", "127.0.0.1", "--port", String(node.port), ...OPTIONS, ...SKIPPED];
  const child = spawn("tclsh", ["tests/test_helper.tcl", ...external, "--single", unit], { cwd: sourceFolder()!, detached: true });
  let isLate = false;
  const timer = setTimeout(() => {
    isLate = true;
    process.kill(-child.pid!, "SIGKILL");
  }, UNIT_MS_MAX);
  let output = "";
  for await (const some of child.stdout as AsyncIterable<Buffer>) output += some.toString("latin1");
  clearTimeout(timer);
  await node.stop();
  const late = { name: `${unit}: completion`, problem: `it took more than ${UNIT_MS_MAX / 1_000} s` };
  return [...resultsIn(output, unit), ...(isLate ? [late] : [])];
}

function resultsIn(output: string, unit: string): Result[] {
  // The suite colours its lines.
  const plain = output.replace(/\x1b\[[0-9;]*m/g, "").split("The End")[0]!;
  const results: Result[] = [];
  for (const block of plain.split(/^(?=\[(?:ok|err|exception|ignore|skip|ready|testing|\d+\/\d+ done)\])/m)) {
    const found = /^\[(ok|err|exception)\]: ([^]*)$/.exec(block.trim());
    if (found === null) continue;
    const [, kind, text = ""] = found;
    const [first = "", ...details] = text.split("\n");
    if (kind === "ok") results.push({ name: `${unit}: ${first.replace(/ \(\d+ ms\)$/, "")}`, problem: undefined });
    else results.push({ name: `${unit}: ${first.replace(/ in tests\/.*$/, "")}`, problem: details.slice(0, 2).join(" ").slice(0, 300) });
  }
  return results;
}
