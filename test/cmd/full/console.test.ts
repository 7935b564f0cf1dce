/** `concord console`: individual commands, and the whole process with piped input. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { createServer } from "node:tls";
import test, { type ExecutionContext } from "ava";
import { withClient } from "../../../cmd/cli/client.ts";
import { remoteBackend, localBackend } from "../../../cmd/commands/console/backends.ts";
import { clockOf, complete, execute } from "../../../cmd/commands/console/commands.ts";
import { consoleCommand } from "../../../cmd/commands/console/console.ts";
import { runRemoteCommand } from "../../../lib/api/redis/remote-command.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { startTestNode } from "../../support/nodes.ts";
import { certificatesFor, clusterKeyFile, secretFile, tokenFile, WRITE_TOKEN } from "../../support/secrets.ts";
import { runCommand } from "../terminal.ts";

interface Ended {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

function run(t: ExecutionContext, argv: readonly string[], input: string): Promise<Ended> {
  const child = spawn(process.execPath, [...MAIN, "console", ...argv], { cwd: ROOT, stdio: "pipe" });
  t.teardown(() => child.kill());
  let [stdout, stderr] = ["", ""];
  child.stdout.on("data", (chunk: Buffer) => (stdout += chunk.toString()));
  child.stderr.on("data", (chunk: Buffer) => (stderr += chunk.toString()));
  child.stdin.end(input);
  return new Promise((resolve) => child.on("close", (code) => resolve({ code, stdout, stderr })));
}

test("the console connects to a running node with --node", async (t) => {
  const node = await startTestNode(t, { name: "remote" });
  const remote = await run(t, [`--node=${node.url}`], "put k [1, 2]\nget k\nput\nfoo\nnodes\nquit\n");
  t.deepEqual([remote.code, remote.stderr], [0, ""]);
  const lines = remote.stdout.split("\n");
  t.deepEqual(lines.slice(0, 3), ["OK", "Value: [1,2], VectorClock: map[remote:1]", "Usage: put KEY VALUE"]);
  t.deepEqual(lines.slice(4), ["Node: remote, Status: alive", "Exiting...", ""]);
  t.regex(lines[3]!, /^Unknown command: foo/);
  t.is(Buffer.from(node.kv.get("k")!.value).toString(), "[1,2]");
  t.is(node.lines.length, 0);
});

test("a node that stops because its input is empty points to serve", async (t) => {
  const argv = ["--port=0", "--id=alone", "--memory", "--cli-only"];
  const empty = await run(t, argv, "");
  t.like(empty, { code: 0, stdout: "" });
  t.regex(empty.stderr, /without any input.*concord serve/);
  t.deepEqual(await run(t, argv, "put k 1"), { code: 0, stdout: "OK\n", stderr: "" });
});

test("a host name is sent as the TLS server name, and an IP address is only checked against the certificate", async (t) => {
  const certificates = await certificatesFor(t, ["localhost", "other"]);
  const nameSent = async (host: string, owner: string): Promise<string> => {
    const { cert, key, ca } = certificates.paths(owner);
    const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (socket) =>
      socket.on("error", () => undefined).once("data", () => socket.end(`+${(socket as { servername?: string }).servername}\r\n`)),
    );
    t.teardown(() => void server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    return runRemoteCommand({ url: `https://${host}:${(server.address() as AddressInfo).port}`, ca: readFileSync(ca, "utf8") }, "PING");
  };
  t.is(await nameSent("localhost", "localhost"), "localhost");
  t.is(await nameSent("127.0.0.1", "localhost"), "false");
  await t.throwsAsync(nameSent("127.0.0.1", "other"), { message: /does not match certificate/ });
});

test("usage errors exit with 2, and an unreachable node with 3", async (t) => {
  t.is((await runCommand(consoleCommand, [], { stdin: "" })).exitCode, 2);
  t.is((await runCommand(consoleCommand, ["--node=http://127.0.0.1:1"], { stdin: "" })).exitCode, 3);
  t.is((await runCommand(consoleCommand, ["--node=http://127.0.0.1:1", "--port=0"], { stdin: "" })).exitCode, 2);
});

test("commands: help, spaces, errors and all value types", async (t) => {
  const node = await startTestNode(t, { name: "n" });
  const backend = localBackend(node);
  const reply = async (line: string): Promise<string> => (await execute(backend, line)).text;
  t.is(await reply("   "), "");
  for (const name of ["put", "get", "delete", "nodes", "help", "exit"]) t.true((await reply("help")).includes(name), name);
  t.is(await reply("  PUT   k   two  words  "), "OK");
  t.is(await reply("get k"), "Value: two  words, VectorClock: map[n:1]");
  t.is(await reply("put n 2.50"), "OK");
  t.is(await reply("get n"), "Value: 2.50, VectorClock: map[n:2]");
  t.is(await reply('put e "\\u001b[2J"'), "OK");
  t.is(await reply("get e"), "Value: \\u001b[2J, VectorClock: map[n:3]");
  t.regex(await reply(`get ${"k".repeat(2000)}`), /^Error: the key has 2000 bytes/);
  t.is(await reply("get a b"), "Usage: get KEY");
  t.is(await reply("constructor"), "Unknown command: constructor (help lists the commands)");
  t.true((await execute(backend, "exit")).ends);
  await node.kv.write([{ key: "bin", value: Buffer.from([1]), contentType: "image/png" }]);
  t.is(await reply("get bin"), "Value: 1 bytes of image/png, VectorClock: map[n:4]");
});

test("get mentions a conflict, with both a local and a remote node", async (t) => {
  const node = await startTestNode(t);
  for (const text of ["1", "2"]) await node.kv.write([{ key: "k", value: Buffer.from(text), beside: true }]);
  await withClient({ node: node.url, "token-file": undefined, "tls-ca": undefined }, async (client, connection) => {
    for (const backend of [localBackend(node), remoteBackend(client, "n", connection)])
      t.regex((await execute(backend, "get k")).text, /^Value: 2, .*\nConflict: the key has 2 values; concord why/);
  });
});

test("Redis commands work with both a local and a remote node", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  await withClient({ node: node.url, "token-file": await secretFile(t, WRITE_TOKEN), "tls-ca": undefined }, async (client, connection) => {
    for (const backend of [localBackend(node), remoteBackend(client, "n", connection)]) {
      const reply = async (line: string): Promise<string> => (await execute(backend, line)).text;
      t.is(await reply("put h plain"), "OK");
      t.is(await reply('hset h name "Ann Lee"'), "Error: WRONGTYPE Operation against a key holding the wrong kind of value");
      t.is(await reply("delete h"), "OK");
      t.is(await reply("HSET h name 'Ann Lee' age 7"), "(integer) 2");
      t.is(await reply("hgetall h"), '1) "name"\n2) "Ann Lee"\n3) "age"\n4) "7"');
      t.is(await reply("scan 0"), '1) "0"\n2) 1) "h"');
      t.is(await reply("hget h none"), "(nil)");
      t.is(await reply("smembers none"), "(empty array)");
      t.is(await reply('getrange h "'), "Error: unbalanced quotes");
      t.is(await reply("hget h"), "Error: wrong number of arguments for 'hget' command: HGET key field");
      t.is(await reply('append bytes "\\xff\\x1b"'), "(integer) 2");
      t.is(await reply("getrange bytes 0 -1"), '"\\xff\\x1b"');
      t.is(await reply("nonsense 1"), "Unknown command: nonsense (help lists the commands)");
      for (const key of ["h", "bytes"]) t.is(await reply(`delete ${key}`), "OK");
    }
  });
  await withClient({ node: node.url, "token-file": undefined, "tls-ca": undefined }, async (client, connection) => {
    const { text } = await execute(remoteBackend(client, "n", connection), "hget h a");
    t.regex(text, /^Error: NOAUTH /);
  });
  t.deepEqual(await complete(localBackend(node), "hgeta"), [["hgetall "], "hgeta"]);
});

test("Tab completes command names and keys", async (t) => {
  const node = await startTestNode(t);
  for (const key of ["user/1", "user/2", "with space", "other"]) await node.kv.write([{ key, value: Buffer.from("1") }]);
  const backend = localBackend(node);
  t.deepEqual(await complete(backend, "ge"), [["get "], "ge"]);
  t.deepEqual((await complete(backend, ""))[0].length, 10);
  t.deepEqual(await complete(backend, "get us"), [["user/1", "user/2"], "us"]);
  t.deepEqual(await complete(backend, "set "), [["other", "user/1", "user/2"], ""]);
  t.deepEqual((await complete(backend, "put other val"))[0], []);
  t.deepEqual((await complete(backend, "nodes u"))[0], []);
});

test("the vector clock lists each writer once, sorted by name, with its highest counter", (t) => {
  t.is(clockOf([]), "map[]");
  t.is(
    clockOf([
      { node: "node2", counter: 3 },
      { node: "node1", counter: 7 },
      { node: "node2", counter: 1 },
    ]),
    "map[node1:7 node2:3]",
  );
});
