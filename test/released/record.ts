/**
 * `npm run release:record [-- COMMIT]`: records the behaviour of a release for the compatibility tests (releases.ts). Run it once per
 * release, in a clone with full history.
 *
 * The program is built from the commit, not from the working tree, and all recordings come from that program.
 */
import { execFileSync } from "node:child_process";
import { mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join, relative } from "node:path";
import { build } from "esbuild";
import { format } from "oxfmt";
import { BALLAST_FILE } from "../../lib/storage/ballast.ts";
import { WAL_FILE } from "../../lib/storage/wal/wal-file.ts";
import { SHORT_WAL_BYTES } from "../../lib/storage/wal/wal-segment.ts";
import { NodeProcess, plainEnvironment, type ProcessOptions } from "../support/processes.ts";
import { ROOT, slowTimer } from "../support/launch.ts";
import { freePort } from "../support/ports.ts";
import { allUp, pairs, putAll, sameHash } from "../support/process-clusters.ts";
import { clusterKeyFile, tokenFile } from "../support/secrets.ts";
import type { Teardown } from "../support/teardown.ts";
import { loseContext } from "../support/used-store.ts";
import { waitFor } from "../support/wait.ts";
import { requestAll, hasClusterId } from "./answers.ts";
import { readCollections, writeCollections } from "./collections.ts";
import { MERGE, readData, writeData } from "./data.ts";
import { parseHelp, type Commands } from "./flags.ts";
import { kindsOf, type Kinds } from "./kinds.ts";
import { kindsIn, ModeCluster, RECORDED_NODES } from "./modes.ts";
import { pack, writeFiles, type Files } from "./pack.ts";
import { asProgram, FOURTH, RELEASED } from "./releases.ts";
import { common, type RecordedResponse } from "./seen.ts";

type RecordedMode = keyof typeof RECORDED_NODES;

/** A node detects a burst with `performance.now()`. Slowing that timer lets a burst start on a busy machine too. */
const SLOW_TIMER = slowTimer(100);

/** Batches of 1,000 keys. A burst needs 16,000 rows in one segment, and the first segments are smaller (wal-segment.ts). */
const BURST_BATCHES = 20;

/** Teardown steps, run in reverse order. */
const undo: (() => unknown)[] = [];
const t: Teardown = { teardown: (step) => void undo.push(step) };

async function record(commit: string): Promise<void> {
  const folder = join(RELEASED, commit);
  await mkdir(folder, { recursive: true });
  const source = await checkOut(commit);
  await checkPrograms(source);
  const files = await bundle(source);
  await writeFile(join(folder, "program.br"), pack(files));

  const unpacked = await temporary();
  await writeFiles(unpacked, files);
  const program = await asProgram(unpacked);
  await writeJson(join(folder, "flags.json"), commandsOf(program));
  const kinds = kindsOf(commit);
  await writeJson(join(folder, "data.json"), {
    stopped: await recordFolder(program, kinds, "stopped", folder),
    killed: await recordFolder(program, kinds, "killed", folder),
  });
  await recordBurst(program, folder);
  await recordGaps(program, folder);
  const modes: Record<string, unknown> = {};
  for (const mode of Object.keys(RECORDED_NODES) as RecordedMode[])
    modes[mode] = await recordMode(program, kindsIn(commit, mode), mode, folder);
  await writeJson(join(folder, "modes.json"), modes);
  await writeJson(join(folder, "answers.json"), common(await responsesOf(program, "one"), await responsesOf(program, "two")));
}

async function checkOut(commit: string): Promise<string> {
  const source = await temporary();
  const archive = execFileSync("git", ["archive", "--format=tar", commit], { cwd: ROOT, maxBuffer: 1e9 });
  execFileSync("tar", ["-x", "-C", source], { input: archive });
  await symlink(join(ROOT, "node_modules"), join(source, "node_modules"), "junction");
  return source;
}

/** Checks that the two compile-only programs use every export of the release. */
async function checkPrograms(source: string): Promise<void> {
  const programs = await Promise.all(["node-program.ts", "client-program.ts"].map((name) => readFile(join(RELEASED, name), "utf8")));
  const words = new Set(programs.join("\n").match(/\w+/g));
  const entries = (await readFile(join(source, "package.json"), "utf8")).matchAll(/"default": "\.\/dist\/(lib\/.*)\.js"/g);
  const texts = await Promise.all(Array.from(entries, ([, entry]) => readFile(join(source, `${entry}.ts`), "utf8")));
  const exported = texts.flatMap((text) => [
    ...Array.from(text.matchAll(/^export (?:type )?\{([^}]*)\}/gm), ([, names = ""]) => names.match(/\w+/g) ?? []).flat(),
    ...Array.from(text.matchAll(/^export (?:async )?(?:class|function|interface|type|const) (\w+)/gm), ([, name = ""]) => name),
  ]);
  const unused = exported.filter((name) => !words.has(name));
  if (unused.length > 0) throw new Error(`use these exports in node-program.ts or client-program.ts first: ${unused.join(", ")}`);
}

/** Bundles the program without its dependencies, and adds the package.json from which it reads its version. */
async function bundle(source: string): Promise<Files> {
  const { outputFiles } = await build({
    absWorkingDir: source,
    entryPoints: { main: "cmd/main.ts", worker: "lib/api/commands/scripting/worker.ts" },
    outdir: source,
    ...{ bundle: true, minify: true, write: false, platform: "node", format: "esm", target: "node26", packages: "external" },
  });
  const { name, version, type, exports } = JSON.parse(await readFile(join(source, "package.json"), "utf8")) as Record<string, unknown>;
  return new Map([
    ["package.json", Buffer.from(JSON.stringify({ name, version, type, exports }))],
    ...outputFiles.map(({ path, contents }) => [basename(path), contents] as const),
  ]);
}

async function startOnNewFolder(program: readonly string[]): Promise<{ node: NodeProcess; folder: string }> {
  const folder = join(await temporary(), "data");
  const port = await freePort();
  const node = new NodeProcess(t, port, { name: "released", folder, program });
  await node.start({ extra: [`--merge=${MERGE}`] });
  return { node, folder };
}

/** Leaves out the ballast, which is random and holds no data. */
async function packFolder(folder: string, to: string): Promise<void> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const paths = entries
    .filter((entry) => entry.isFile() && entry.name !== BALLAST_FILE)
    .map(({ parentPath, name }) => join(parentPath, name));
  const files = await Promise.all(paths.map(async (path) => [relative(folder, path), await portableContent(path, folder)] as const));
  await writeFile(to, pack(new Map(files)));
}

/** A node saves its command line, which names its folder on the recording machine. */
async function portableContent(path: string, folder: string): Promise<Buffer> {
  const content = await readFile(path);
  return basename(path) === "concord-command" ? Buffer.from(content.toString().replaceAll(folder, ".")) : content;
}

/** Records a data folder, and returns the data as read before the node ended. */
async function recordFolder(program: readonly string[], kinds: Kinds, end: "stopped" | "killed", into: string): Promise<unknown> {
  const { node, folder } = await startOnNewFolder(program);
  await writeData(node.url, "old");
  const written = await writeCollections(node.url, "old");
  await kinds.write(node.url, "kind");
  const data = await readData(node.url);
  if (end === "stopped") {
    await writeJson(join(into, "kinds.json"), await kinds.read(node.url, "kind"));
    await writeJson(join(into, "collections.json"), { written, read: await readCollections(node.url, "old") });
    const files = await temporary();
    run(program, "backup", join(files, "backup"), `--node=${node.url}`);
    run(program, "export", `--out=${join(files, "export.jsonl")}`, `--node=${node.url}`);
    await packFolder(files, join(into, "files.br"));
  }
  const { keys } = (await node.status())!;
  await fetch(`${node.url}/v1/kv/old/short?ttl=0.5`, { method: "PUT", body: "gone soon" });
  if (end === "stopped") await waitFor("the short value to be swept", async () => (await node.status())?.keys === keys);
  await node.end(end === "stopped" ? "SIGTERM" : "SIGKILL");
  await packFolder(folder, join(into, `${end}.br`));
  return data;
}

/** Records the folders and a backup of a cluster. Returns its ports and its data. */
async function recordMode(program: readonly string[], kinds: Kinds, mode: RecordedMode, into: string): Promise<unknown> {
  const home = await temporary();
  const cluster = await ModeCluster.create(t, mode, home, RECORDED_NODES[mode]);
  await cluster.start(program);
  const { url } = cluster.nodes[0]!;
  await kinds.write(url, "old");
  await sameHash(cluster.nodes);
  const read = await kinds.read(url, "old");
  run(program, "backup", join(home, "backup"), `--node=${url}`);
  await cluster.stop();
  await packFolder(home, join(into, `${mode}.br`));
  return { ports: cluster.ports, read };
}

/** Writes until the write-ahead log is longer than it can be without a burst, and kills the node. */
async function recordBurst(program: readonly string[], into: string): Promise<void> {
  const { node, folder } = await startOnNewFolder([SLOW_TIMER, ...program]);
  // Many small rows start a burst; a few large ones then fill the log and compress well.
  for (let batch = 0; batch < BURST_BATCHES; batch++) await putAll(node, pairs(`${batch}/`, 1_000));
  for (const pair of pairs("large/", 5, () => "x".repeat(1_000_000))) await putAll(node, [pair]);
  const { size } = await stat(join(folder, WAL_FILE));
  if (size <= SHORT_WAL_BYTES) throw new Error("the writes did not start a burst");
  const { keys, hash } = await node.client.status();
  await node.end("SIGKILL");
  await packFolder(folder, join(into, "burst.br"));
  await writeJson(join(into, "burst.json"), { keys, hash });
}

/** Records the folder and a backup of a store that has rebuilt its context, which then has a gap for each replaced value. */
async function recordGaps(program: readonly string[], into: string): Promise<void> {
  // Later kinds would raise the format further.
  const kinds = kindsOf(FOURTH);
  const { node, folder } = await startOnNewFolder(program);
  const written = pairs("gaps/", 1_000);
  const replaced = written.filter((_, at) => at % 2 === 0);
  for (const batch of [written, replaced]) await putAll(node, batch);
  await kinds.write(node.url, "old");
  await node.end("SIGTERM");
  await loseContext(folder);
  await node.start();
  await node.client.delete("gaps/1");
  const { keys, hash, exceptions } = await node.client.status();
  await writeJson(join(into, "gaps.json"), { status: { keys, hash, exceptions }, read: await kinds.read(node.url, "old") });
  run(program, "backup", join(dirname(folder), "backup"), `--node=${node.url}`);
  await node.end("SIGTERM");
  await packFolder(dirname(folder), join(into, "gaps.br"));
}

function run(program: readonly string[], ...argv: string[]): string {
  return execFileSync(process.execPath, [...program, ...argv], { cwd: ROOT, env: plainEnvironment(), encoding: "utf8" });
}

async function responsesOf(program: readonly string[], name: string): Promise<Record<string, RecordedResponse>> {
  const start = async (options: ProcessOptions, extra: readonly string[] = []): Promise<NodeProcess> => {
    const port = await freePort();
    const node = new NodeProcess(t, port, { program, ...options });
    await node.launch({ extra });
    const isReady = () =>
      fetch(`${node.url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      );
    await waitFor("a node to be ready", isReady, { nodes: [node] });
    return node;
  };
  // The default of the first releases, which their recorded requests exceed.
  const alone = await start({ name }, ["--max-value=1MiB"]);
  const guarded = await start({}, [`--cluster-key-file=${await clusterKeyFile(t)}`, `--token-file=${await tokenFile(t)}`]);
  const peer = await start({ name: `${name}-peer` });
  // The address that the peer advertises.
  const peerUrl = `http://localhost:${peer.port}`;
  const paired = await start({ peers: [peerUrl] });
  await allUp([paired]);
  await waitFor("a cluster id", () => hasClusterId(paired.url));
  return requestAll({ alone: alone.url, guarded: guarded.url, paired: paired.url, peer: peerUrl });
}

function commandsOf(program: readonly string[]): Commands {
  const names = Array.from(run(program, "--help").matchAll(/^ {2}([a-z][\w-]*) {2}/gm), ([, name = ""]) => name);
  return Object.fromEntries(names.map((name) => [name, parseHelp(run(program, name, "--help"))]));
}

async function writeJson(path: string, value: unknown): Promise<void> {
  await writeFile(path, (await format(path, JSON.stringify(value), { printWidth: 140 })).code);
}

async function temporary(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), "concord-release-"));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

const commit = execFileSync("git", ["rev-parse", "--short=7", process.argv[2] ?? "HEAD"], { cwd: ROOT, encoding: "utf8" }).trim();
try {
  await record(commit);
  console.log(`recorded ${commit} in test/released/${commit}`);
} finally {
  for (const step of undo.reverse()) await step();
}
