/** The client commands against an in-process node. */
import test, { type ExecutionContext } from "ava";
import { del, get, ls, put } from "../../cmd/commands/keys/kv.ts";
import { exportCommand } from "../../cmd/commands/files/export.ts";
import { lock } from "../../cmd/commands/lock.ts";
import { why } from "../../cmd/commands/why.ts";
import { serve } from "../../cmd/commands/serve.ts";
import { status } from "../../cmd/commands/status.ts";
import { startTimedNode } from "../support/nodes.ts";
import { runCommand, type Run, type RunOptions } from "./terminal.ts";
import { someOf } from "../support/explained.ts";

const commands = { put, get, del, ls, status, why, export: exportCommand };

async function start(t: ExecutionContext): Promise<(line: string[], options?: RunOptions) => Promise<Run>> {
  const node = await startTimedNode(t, { log: { silent: true } });
  const env = { CONCORD_NODE: `http://127.0.0.1:${node.port}` };
  return ([name = "", ...argv], options = {}) => runCommand(commands[name as keyof typeof commands], argv, { env, ...options });
}

test("put, get, del: results on standard output, a missing key is exit code 1", async (t) => {
  const run = await start(t);
  t.deepEqual(await run(["put", "hello", "world"]), { exitCode: 0, stdout: "OK\n", failure: "" });
  t.deepEqual(await run(["get", "hello"]), { exitCode: 0, stdout: "world\n", failure: "" });
  t.is((await run(["get", "hello", "--json"])).stdout, '"world"\n');
  t.deepEqual(await run(["del", "hello"]), { exitCode: 0, stdout: "OK\n", failure: "" });
  t.deepEqual(await run(["del", "hello"]), { exitCode: 1, stdout: "", failure: "key not found: hello" });
  t.deepEqual(await run(["get", "hello"]), { exitCode: 1, stdout: "", failure: "key not found: hello" });
});

test("del: --prefix deletes many keys and is never read from a variable; --if-match checks the ETag", async (t) => {
  const run = await start(t);
  for (const key of ["a", "b/1", "b/2", "b/\u0001"]) await run(["put", key, "1"]);
  t.is((await run(["del", "a", "--if-match=jF8d2LxXoqE"])).exitCode, 3);
  t.is((await run(["del", "a", "--if-match=*"])).stdout, "OK\n");
  t.is((await run(["del"], { env: { CONCORD_PREFIX: "b/" } })).failure, "the KEY is missing");
  for (const line of [["--prefix="], ["b/1", "--prefix=b/"], ["--prefix=b/", "--if-match=*"]])
    t.is((await run(["del", ...line])).exitCode, 2);
  t.is((await run(["ls"])).stdout, "b/\\u0001\nb/1\nb/2\n");
  t.is((await run(["del", "b/\u0001"])).stdout, "OK\n");
  t.is((await run(["del", "--prefix=b/"])).stdout, "2\n");
  t.is((await run(["del", "--prefix=b/", "--json"])).stdout, '{"prefix":"b/","deleted":0}\n');
});

test("put: JSON is stored exactly, other text as a string, and --string forces a string", async (t) => {
  const run = await start(t);
  const kept = async (...argv: string[]): Promise<string> => {
    t.is((await run(["put", "k", ...argv])).exitCode, 0);
    return (await run(["get", "k", "--json"])).stdout.trimEnd();
  };
  t.is(await kept("9007199254740993"), "9007199254740993");
  t.is(await kept("1.0"), "1.0");
  t.is(await kept("-5"), "-5");
  t.is(await kept("true"), "true");
  t.is(await kept('{"a": [1]}'), '{"a":[1]}');
  t.is(await kept('"quoted"'), '"quoted"');
  t.is(await kept("01234"), '"01234"');
  t.is(await kept("42", "--string"), '"42"');
  t.is(await kept("two words"), '"two words"');
  t.is(await kept(""), '""');
});

test("put: the value from standard input", async (t) => {
  const run = await start(t);
  t.is((await run(["put", "k"], { stdin: "from a pipe\n" })).exitCode, 0);
  t.is((await run(["get", "k", "--json"])).stdout, '"from a pipe"\n');
  t.is((await run(["put", "k", "-"], { stdin: "[1,\n2]\n" })).exitCode, 0);
  t.is((await run(["get", "k"])).stdout, "[1,\n2]\n", "the exact text is kept");
  t.is((await run(["get", "k", "--json"])).stdout, "[1,2]\n");
  t.is((await run(["put", "k", "-"], { stdin: "" })).exitCode, 0);
  t.is((await run(["get", "k", "--json"])).stdout, '""\n');
  t.regex((await run(["put", "k"], { stdin: "" })).failure, /^the VALUE is missing/);
  t.regex((await run(["put", "k"])).failure, /^the VALUE is missing: write it after the key, or pipe it in$/);
  t.regex((await run(["put", "k", "-", "--string"], { stdin: Buffer.from([0x61, 0xff]) })).failure, /not valid UTF-8/);
});

test("any key works, including keys that URL parsing would change", async (t) => {
  const run = await start(t);
  for (const key of ["..", "a/b?c=d&e#f", "%2e", "ключ", "a b", "--", "-k"]) {
    t.is((await run(["put", "--", key, `of ${key}`])).exitCode, 0, key);
    t.is((await run(["get", "--", key])).stdout, `of ${key}\n`);
  }
  t.deepEqual((await run(["ls"])).stdout.split("\n"), ["%2e", "--", "-k", "..", "a b", "a/b?c=d&e#f", "ключ", ""]);
});

test("ls: keys, values, JSON lines, and escaped control characters", async (t) => {
  const run = await start(t);
  t.is((await run(["ls"])).stdout, "");
  await run(["put", "b", "2"]);
  await run(["put", "a\u001b[31m", '"x\\ty"']);
  t.is((await run(["ls"])).stdout, "a\\u001b[31m\nb\n");
  t.is((await run(["ls", "--values"])).stdout, 'a\\u001b[31m\t"x\\ty"\nb\t2\n');
  t.is((await run(["ls", "--json"])).stdout, '"a\\u001b[31m"\n"b"\n');
  t.is((await run(["ls", "--json", "--values"])).stdout, '{"key":"a\\u001b[31m","value":"x\\ty"}\n{"key":"b","value":2}\n');
  await run(["put", "b", "\u001b]0;title\u0007"]);
  t.is((await run(["get", "b"])).stdout, "\u001b]0;title\u0007\n", "a pipe gets what is stored");
  t.is((await run(["get", "b"], { isTTY: true })).stdout, "\\u001b]0;title\\u0007\n", "a terminal does not");
});

const ESCAPES = "\u001b[2J\u009b\u202e";

test("no command sends a user's control characters to a terminal", async (t) => {
  const run = await start(t);
  await run(["put", "k\u202e", JSON.stringify(ESCAPES)]);
  const exports = ["lines", "json", "csv"].map((format) => ["export", `--format=${format}`]);
  const reads = [
    ["ls", "--values"],
    ["get", "k\u202e"],
    ["why", "k\u202e"],
  ];
  for (const line of [...exports, ...reads, ...reads.map((read) => [...read, "--json"])]) {
    const result = await run(line, { isTTY: true });
    t.is(result.failure, "");
    // The progress line erases itself.
    const stdout = result.stdout.replaceAll("\r\u001b[K", "");
    t.notRegex(stdout, /[\u001b\u009b\u202e]/, line.join(" "));
    t.true(stdout.includes("\\u009b"), line.join(" "));
  }
  t.true((await run(["export", "--format=csv"])).stdout.includes(ESCAPES), "a pipe gets what is stored");
});

test("the name of a lock's holder is escaped while a command waits", async (t) => {
  const node = await startTimedNode(t, { log: { silent: true } });
  await runCommand(put, ["job", JSON.stringify({ holder: `ann${ESCAPES}` }), `--node=${node.url}`]);
  let stdout = "";
  const stderr = {
    write(text: string | Uint8Array) {
      stdout += String(text);
      if (stdout.includes("ann")) void node.command("DEL job");
      return true;
    },
  };
  const terminal = { stdin: process.stdin, stdout: stderr, stderr, env: {}, exit: () => undefined };
  t.is(await lock.run(["job", `--node=${node.url}`, "--", process.execPath, "-e", "0"], terminal), 0);
  t.regex(stdout, /ann\\+u001b\[2J\\u009b\\u202e/);
});

test("a rejected request exits with 3 and shows the node's error", async (t) => {
  const run = await start(t);
  const long = await run(["put", "k".repeat(2_000), "1"]);
  t.is(long.exitCode, 3);
  t.regex(long.failure, /^http:\/\/127\.0\.0\.1:\d+ refused: .*2000 bytes; the limit is 1024/);
  t.regex((await run(["put", "k", '{"a":1,"a":2}'])).failure, /refused: .*duplicate property "a"/);
  t.is((await run(["get", ""])).exitCode, 3);
});

test("an unreachable node exits with 3, and the error names the address and how to start a node", async (t) => {
  for (const argv of [["get", "k"], ["ls"], ["status"]]) {
    const { exitCode, failure } = await runCommand(commands[argv[0] as keyof typeof commands], [
      ...argv.slice(1),
      "--node=http://127.0.0.1:1",
    ]);
    t.is(exitCode, 3);
    t.is(
      failure,
      "no node answers at http://127.0.0.1:1 (connection refused); choose another node with --node=URL, or start this one. For a new single node: concord serve --port=1 --peers=",
    );
  }
});

test("an invalid variable is reported by its own name", async (t) => {
  const { exitCode, failure } = await runCommand(serve, ["--port=1", "--peers="], { env: { CONCORD_PINGFREQ: "often" } });
  t.is(exitCode, 2);
  t.regex(failure, /^CONCORD_PINGFREQ must be a whole number of seconds/);
  t.regex((await runCommand(serve, ["--port=1", "--peers=", "--pingfreq=often"])).failure, /^--pingfreq must be/);
});

test("status prints text or JSON", async (t) => {
  const run = await start(t);
  await run(["put", "k", "1"]);
  const { stdout } = await run(["status"]);
  t.regex(stdout, /^node +localhost:\d+ {2}http:\/\/localhost:\d+, version \d+\.\d+\.\d+, up for \d+ s$/m);
  t.regex(stdout, /^keys +1 in all databases$/m);
  t.regex(stdout, /^hash +[0-9a-f]+$/m);
  t.regex(stdout, /\nno peers\n$/);
  const answer = JSON.parse((await run(["status", "--json"])).stdout);
  t.is(answer.keys, 1);
  t.deepEqual(answer.peers, []);
});

test("help includes examples and mentions environment variables", async (t) => {
  for (const [name, command] of Object.entries(commands)) {
    const { exitCode, stdout } = await runCommand(command, ["--help"]);
    t.is(exitCode, 0);
    t.regex(stdout, new RegExp(`^USAGE concord ${name} `, "m"));
    t.regex(stdout, /\nEXAMPLES\n\n {2}# .+\n {2}concord /);
    t.regex(stdout, /CONCORD_/);
    t.false(...someOf(stdout.split("\n"), (line) => line.length > 100));
  }
});

test("ls supports --prefix, --limit and --reverse; put supports --if-match", async (t) => {
  const run = await start(t);
  for (const key of ["a", "b/1", "b/2", "b/3", "c"]) t.is((await run(["put", key, "9007199254740993"])).exitCode, 0);
  t.is((await run(["ls", "--prefix=b/", "--limit=2"])).stdout, "b/1\nb/2\n");
  t.is((await run(["ls", "--reverse", "--limit=2", "--values"])).stdout, "c\t9007199254740993\nb/3\t9007199254740993\n");
  t.is((await run(["ls", "--prefix=none"])).stdout, "");
  t.is((await run(["ls", "--limit=0"])).exitCode, 2);
  t.is((await run(["put", "a", "[2,\n 3]", "--if-match=*"])).stdout, "OK\n");
  t.not((await run(["put", "a", "3", "--if-match=jF8d2LxXoqE"])).exitCode, 0);
  t.not((await run(["put", "new", "3", "--if-match=*"])).exitCode, 0);
  t.is((await run(["ls", "--prefix=a", "--values"])).stdout, "a\t[2,3]\n");
});
