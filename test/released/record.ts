/**
 * `npm run release:record`, or `npm run release:record -- COMMIT`: keeps of a released version what later ones are held to (releases.ts).
 * To be run once for each release, from a clone with its history.
 *
 * The program is built from the commit and not from the files that lie here, and everything else is asked of that program.
 */
import { execFileSync } from "node:child_process";
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { format } from "oxfmt";
import { allUp, freePorts, plainEnvironment, TestNode, waitFor, type NodeOptions, type Teardown } from "../e2e/support.ts";
import { ROOT } from "../support/launch.ts";
import { clusterKeyFile, tokenFile } from "../support/secrets.ts";
import { askAll } from "./answers.ts";
import { MERGE, readData, writeData } from "./data.ts";
import { takenBy, type Commands } from "./flags.ts";
import { pack, writeFiles, type Files } from "./pack.ts";
import { asProgram, RELEASED } from "./releases.ts";
import { common, type Seen } from "./seen.ts";

/** In the order of their making; undone backwards. */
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
  await writeJson(join(folder, "data.json"), {
    stopped: await recordFolder(program, "SIGTERM", join(folder, "stopped.br")),
    killed: await recordFolder(program, "SIGKILL", join(folder, "killed.br")),
  });
  await writeJson(join(folder, "answers.json"), common(await answersOf(program, "one"), await answersOf(program, "two")));
}

async function checkOut(commit: string): Promise<string> {
  const source = await temporary();
  const archive = execFileSync("git", ["archive", "--format=tar", commit], { cwd: ROOT, maxBuffer: 1e9 });
  execFileSync("tar", ["-x", "-C", source], { input: archive });
  await symlink(join(ROOT, "node_modules"), join(source, "node_modules"), "junction");
  return source;
}

/** Whatever a release exports is held from then on: by the programs that use it. */
async function checkPrograms(source: string): Promise<void> {
  const programs = await Promise.all(["node-program.ts", "client-program.ts"].map((name) => readFile(join(RELEASED, name), "utf8")));
  const words = new Set(programs.join("\n").match(/\w+/g));
  const entries = (await readFile(join(source, "package.json"), "utf8")).matchAll(/"default": "\.\/dist\/(.*)\.js"/g);
  const texts = await Promise.all(Array.from(entries, ([, entry]) => readFile(join(source, `${entry}.ts`), "utf8")));
  const exported = texts.flatMap((text) => [
    ...Array.from(text.matchAll(/^export (?:type )?\{([^}]*)\}/gm), ([, names = ""]) => names.match(/\w+/g) ?? []).flat(),
    ...Array.from(text.matchAll(/^export (?:async )?(?:class|function|interface|type|const) (\w+)/gm), ([, name = ""]) => name),
  ]);
  const unused = exported.filter((name) => !words.has(name));
  if (unused.length > 0) throw new Error(`use these exports in node-program.ts or client-program.ts first: ${unused.join(", ")}`);
}

/** One file without its libraries, and the package.json in which it finds its version. */
async function bundle(source: string): Promise<Files> {
  const { outputFiles } = await build({
    absWorkingDir: source,
    entryPoints: ["cmd/main.ts"],
    ...{ bundle: true, minify: true, write: false, platform: "node", format: "esm", target: "node20", packages: "external" },
  });
  const { name, version, type, exports } = JSON.parse(await readFile(join(source, "package.json"), "utf8")) as Record<string, unknown>;
  return new Map([
    ["package.json", Buffer.from(JSON.stringify({ name, version, type, exports }))],
    ["main.js", outputFiles[0]!.contents],
  ]);
}

/** What the node answers before it ends this way, while its folder goes into a file. */
async function recordFolder(program: readonly string[], signal: NodeJS.Signals, to: string): Promise<unknown> {
  const folder = join(await temporary(), "data");
  const [port = 0] = await freePorts(1);
  const node = new TestNode(t, port, { name: "released", folder, program });
  await node.start({ extra: [`--merge=${MERGE}`] });
  await writeData(node.url, "old");
  const answers = await readData(node.url);
  const { keys } = (await node.status())!;
  await fetch(`${node.url}/v1/kv/old/short?ttl=0.5`, { method: "PUT", body: "gone soon" });
  if (signal === "SIGTERM") await waitFor("the short value to be swept", async () => (await node.status())?.keys === keys);
  await node.end(signal);
  const names = await readdir(folder);
  await writeFile(to, pack(new Map(await Promise.all(names.map(async (name) => [name, await readFile(join(folder, name))] as const)))));
  return answers;
}

async function answersOf(program: readonly string[], name: string): Promise<Record<string, Seen>> {
  const start = async (options: NodeOptions, extra: readonly string[] = []): Promise<TestNode> => {
    const [port = 0] = await freePorts(1);
    const node = new TestNode(t, port, { program, ...options });
    await node.launch({ extra });
    const isReady = () => fetch(`${node.url}/readyz`).then(({ ok }) => ok, () => false); // prettier-ignore
    await waitFor("a node to be ready", isReady, { nodes: [node] });
    return node;
  };
  const alone = await start({ name });
  const guarded = await start({}, [`--cluster-key-file=${await clusterKeyFile(t)}`, `--token-file=${await tokenFile(t)}`]);
  const peer = await start({ name: `${name}-peer` });
  // By the address under which it names itself.
  const peerUrl = `http://localhost:${peer.port}`;
  const paired = await start({ peers: [peerUrl] });
  await allUp([paired]);
  return askAll({ alone: alone.url, guarded: guarded.url, paired: paired.url, peer: peerUrl });
}

function commandsOf(program: readonly string[]): Commands {
  const ask = (...argv: string[]): string => {
    return execFileSync(process.execPath, [...program, ...argv], { cwd: ROOT, env: plainEnvironment(), encoding: "utf8" });
  };
  const [, list = ""] = /^Commands\n([^]*?)\n\n/m.exec(ask("--help")) ?? [];
  const names = Array.from(list.matchAll(/^ {2}(\w+)/gm), ([, name = ""]) => name);
  return Object.fromEntries(names.map((name) => [name, takenBy(ask(name, "--help"))]));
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
