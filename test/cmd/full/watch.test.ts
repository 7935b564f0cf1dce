/** `concord watch` as a child process, against an in-process node that restarts. */
import { spawn } from "node:child_process";
import test from "ava";
import { textLine, watch } from "../../../cmd/commands/watch.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { startTimedNode, until } from "../../support/nodes.ts";
import { runCommand } from "../terminal.ts";
import { including } from "../../support/explained.ts";

const log = { silent: true };

test("watch prints one line per event, reconnects, and prints reset after a restart", async (t) => {
  const first = await startTimedNode(t, { log });
  const argv = [...MAIN, "watch", "--prefix=k", `--node=http://127.0.0.1:${first.port}`];
  const child = spawn(process.execPath, argv, { cwd: ROOT, stdio: ["ignore", "pipe", "pipe"] });
  t.teardown(() => child.kill());
  const json = spawn(process.execPath, [...argv, "--json"], { cwd: ROOT, stdio: ["ignore", "pipe", "inherit"] });
  t.teardown(() => json.kill());
  let [text, lines, errors] = ["", "", ""];
  child.stdout.on("data", (chunk: Buffer) => (text += chunk.toString()));
  child.stderr.on("data", (chunk: Buffer) => (errors += chunk.toString()));
  json.stdout.on("data", (chunk: Buffer) => (lines += chunk.toString()));
  let tries = 0;
  await until("both watch", async () => {
    await first.kv.write([{ key: "k/try", value: Buffer.from(String(++tries)) }]);
    return text !== "" && lines !== "";
  });
  await first.kv.write([
    { key: "other", value: Buffer.from("1") },
    { key: "k\u001b", value: Buffer.from('{"a":\n1.0}') },
    { key: "k2", value: Buffer.from("hi"), contentType: "text/plain" },
  ]);
  await first.kv.write([{ key: "k2", value: undefined }]);
  await until("the deletion is printed", () => text.includes("delete") && lines.includes("delete"));
  const printed = text.split("\n").filter((line) => !line.includes("k/try"));
  t.deepEqual(printed, ['put     k\\u001b\t{"a":1}', 'put     k2\t"hi"', "delete  k2", ""]);
  const objects = lines
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as { kind: string; key: string; value?: unknown });
  t.like(
    objects.find(({ key }) => key === "k\u001b"),
    { kind: "put", value: { a: 1 } },
  );
  t.true(...including(lines, "1.0"));

  await first.stop();
  const second = await startTimedNode(t, { port: first.port, log });
  await until("it is back", () => text.includes("reset"));
  t.true(...including(errors, "connection lost"));
  await second.kv.write([{ key: "k9", value: Buffer.from("9") }]);
  await until("the watch continues", () => text.includes("k9\t9"));
});

test("a node that cannot be reached is exit code 3", async (t) => {
  const { exitCode, failure } = await runCommand(watch, ["--node=http://127.0.0.1:1"]);
  t.is(exitCode, 3);
  t.regex(failure, /no node answers/);
});

test("long numbers keep their digits, on one line", (t) => {
  const text = '{"key":"k","value":{"a":\n9007199254740993},"bytes":21}';
  t.is(
    textLine({ kind: "put", id: "a-1", text }, (_colour, word) => word),
    'put     k\t{"a": 9007199254740993}',
  );
});
