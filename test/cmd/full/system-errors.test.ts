/** Every command that touches a file meets a full, read-only, forbidden and missing target, and a node meets low limits. Real processes. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmod, mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { ExecutionContext } from "ava";
import { connectResp } from "../../api/redis/resp-client.ts";
import { testWithNamespaces } from "../../support/conditions.ts";
import { testOnLinux } from "../../support/linux.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { startTestNode } from "../../support/nodes.ts";
import { freePort } from "../../support/ports.ts";
import { NodeProcess, plainEnvironment } from "../../support/processes.ts";
import { temporaryFolder } from "../../support/teardown.ts";

/** Resolves with the exit code and standard error, in one line. */
async function outcomeOf(t: ExecutionContext, wrapper: readonly string[], args: readonly string[]): Promise<string> {
  const [program = "", ...argv] = [...wrapper, process.execPath, ...MAIN, ...args];
  const child = spawn(program, argv, { cwd: ROOT, env: plainEnvironment(), stdio: ["ignore", "ignore", "pipe"] });
  t.teardown(() => child.kill("SIGKILL"));
  const [stderr, [code]] = await Promise.all([text(child.stderr), once(child, "exit")]);
  t.notRegex(stderr, /internal error|\n\s+at /, args.join(" "));
  return `${code} ${stderr.trim().replaceAll("\n", " ")}`;
}

const inShell = (setup: string, name = "sh"): string[] => ["sh", "-c", `${setup} && exec "$@"`, name];
const withMount = (setup: string, folder: string): string[] => ["unshare", "--map-root-user", "--mount", ...inShell(setup, folder)];

/** In a user namespace without a mapping, root loses its right to ignore permissions. */
const WITHOUT_PRIVILEGE = ["unshare", "--user"];

async function start(t: ExecutionContext) {
  const [node, home] = [await startTestNode(t), await temporaryFolder(t)];
  await node.kv.write([{ key: "k", value: Buffer.from("1") }]);
  const [at, backup, target] = [`--node=${node.url}`, join(home, "backup"), join(home, "target")];
  await mkdir(target);
  t.regex(await outcomeOf(t, [], ["backup", backup, at]), /^0 /);
  t.regex(await outcomeOf(t, [], ["restore", backup, `--data=${join(home, "folder")}`]), /^0 /);
  const writers = (path: string, port: number): string[][] => [
    ["backup", path, at],
    ["export", `--out=${path}`, at],
    ["keygen", path],
    ["certs", `--out=${path}`],
    ["restore", backup, `--data=${path}`],
    ["restore", join(home, "folder"), `--data=${path}`],
    ["serve", `--port=${port}`, "--peers=", `--data=${path}`],
  ];
  return { at, home, target, writers: writers(join(target, "new"), await freePort()) };
}

testWithNamespaces("a full disk is named, with exit code 4", async (t) => {
  const { target, writers } = await start(t);
  const full = withMount('mount -t tmpfs -o size=4k none "$0" && head -c 4096 /dev/zero > "$0/filler"', target);
  for (const args of writers) t.regex(await outcomeOf(t, full, args), /^4 .*disk .*(?:is full|has 0 MiB free).*free some space/, args[0]);
});

testWithNamespaces("a read-only disk is named, with the cure for systemd", async (t) => {
  const { target, writers } = await start(t);
  const readOnly = withMount('mount -t tmpfs -o ro none "$0"', target);
  for (const args of writers) t.regex(await outcomeOf(t, readOnly, args), /^[24] .*target.*read-only.*ReadWritePaths=/, args[0]);
});

testWithNamespaces("a forbidden folder is named", async (t) => {
  const { target, writers } = await start(t);
  await chmod(target, 0o500);
  for (const args of writers) t.regex(await outcomeOf(t, WITHOUT_PRIVILEGE, args), /^[24] .*may not write in .*owner/, args[0]);
});

testWithNamespaces("a missing or forbidden file is named, with exit code 2", async (t) => {
  const { at, home, target } = await start(t);
  const [missing, forbidden] = [join(home, "no/file"), join(home, "forbidden")];
  await writeFile(forbidden, "secret", { mode: 0 });
  for (const args of [
    ["backup", missing, at],
    ["export", `--out=${missing}`, at],
    ["keygen", missing],
  ])
    t.regex(await outcomeOf(t, [], args), /^2 .*no\/file cannot be written: there is no such folder/, args[0]);
  const readers = (path: string): string[][] => [
    ["import", path, at],
    ["restore", path, `--data=${target}`],
    ["restore", path, at],
    ["get", "k", `--token-file=${path}`, at],
    ["serve", "--port=1", "--peers=", "--memory", `--cluster-key-file=${path}`],
  ];
  for (const args of readers(missing))
    t.regex(await outcomeOf(t, [], args), /^2 .*no\/file cannot be read: there is no such file/, args[0]);
  for (const args of readers(forbidden))
    t.regex(await outcomeOf(t, WITHOUT_PRIVILEGE, args), /^2 .*forbidden cannot be read: this user may not read it/, args[0]);
});

testOnLinux("a full device as standard output is named, with exit code 4", async (t) => {
  const { at } = await start(t);
  for (const args of [["export"], ["export", "--out=/dev/full"], ["backup", "-"], ["get", "k"], ["ls"], ["status"]])
    t.regex(await outcomeOf(t, inShell("exec > /dev/full"), [...args, at]), /^4 .*cannot be written: the disk is full/, args.join(" "));
});

const addressLimit = (gib: number): string[] => inShell(`ulimit -v ${gib * 1024 * 1024}`);

testOnLinux("a node under low limits names the limit, and does not call its data damaged", async (t) => {
  const [port, folder] = [await freePort(), await temporaryFolder(t)];
  const node = new NodeProcess(t, port, { folder });
  const serve = ["serve", `--port=${port}`, "--peers=", `--data=${folder}`];
  t.regex(await outcomeOf(t, addressLimit(16), serve), /^4 .*ulimit -v/, "a new folder");
  await node.start();
  await node.client.put("k", 1);
  await node.end("SIGTERM");
  for (const gib of [8, 16]) t.regex(await outcomeOf(t, addressLimit(gib), serve), /^4 .*ulimit -v/, `${gib} GiB`);
  t.regex(await outcomeOf(t, inShell("ulimit -n 25"), serve), /^4 .*ulimit -n/);

  await node.start({ wrap: addressLimit(32) });
  const redis = await connectResp(t, port);
  t.regex(
    JSON.stringify(await redis("EVAL", "return 42", "0")),
    /42|ulimit -v/,
    "it depends on the version of Node.js whether a script fits",
  );
  t.is(await node.client.get("k"), 1);
});
