/** Plans a local cluster: the name, port, folder and command line of each node. */
import { basename, dirname, join, relative } from "node:path";
import { DATA_FOLDER } from "../../cli/last-command.ts";
import { shellWord } from "../../cli/terminal.ts";

export interface ClusterOptions {
  readonly nodes: number;
  /** The first node's port. The others use the following ports. */
  readonly port: number;
  /** The first node's Sentinel port, likewise. */
  readonly sentinelPort?: number | undefined;
  /** The parent of the nodes' data folders. Undefined keeps all data in memory. */
  readonly folder: string | undefined;
  readonly pingEverySeconds: number;
  readonly timeoutSeconds: number;
  readonly clusterKeyFile: string | undefined;
  /** The unparsed --merge value. Empty for no policies. */
  readonly merge: string;
  /** The flags that give the cluster a primary. */
  readonly primary?: readonly string[];
  /** The flags that partition the data. */
  readonly ring?: readonly string[];
  /** The nodes get these zones in turn. */
  readonly zones?: readonly string[];
  /** The flags that switch agreement on. */
  readonly agree?: readonly string[];
}

export interface NodePlan {
  readonly name: string;
  readonly port: number;
  readonly sentinelPort?: number | undefined;
  readonly url: string;
  readonly folder: string | undefined;
  readonly zone?: string | undefined;
  /** The arguments after the program: "serve" and its flags. */
  readonly argv: readonly string[];
  /** The shell command that the user can type to restart the node. */
  readonly commandLine: string;
}

/** How the current process was started. */
export interface Program {
  /** The executable to spawn. It is followed by `nodeFlags`, `script` and the arguments. */
  readonly command: string;
  readonly nodeFlags: readonly string[];
  readonly script: string;
  /** The equivalent command to show to the user. */
  readonly shown: string;
}

export function nodeName(index: number): string {
  return `node${index + 1}`;
}

export function planCluster(options: ClusterOptions, program: Program): NodePlan[] {
  const ports = Array.from({ length: options.nodes }, (_, i) => options.port + i);
  const urls = ports.map((port) => `http://localhost:${port}`);
  return ports.map((port, i) => {
    const name = nodeName(i);
    const folder = options.folder === undefined ? undefined : join(options.folder, name);
    const zone = options.zones?.[i % options.zones.length];
    const sentinelPort = options.sentinelPort === undefined ? undefined : options.sentinelPort + i;
    const argv = [
      "serve",
      `--port=${port}`,
      `--peers=${urls.filter((_, other) => other !== i).join(",")}`,
      `--id=${name}`,
      `--pingfreq=${options.pingEverySeconds}`,
      `--timeout=${options.timeoutSeconds}`,
      ...folderFlags(folder, name),
      ...(options.primary ?? []),
      ...(sentinelPort === undefined ? [] : [`--sentinel-port=${sentinelPort}`]),
      ...(options.ring ?? []),
      ...(zone === undefined ? [] : [`--zone=${zone}`]),
      ...(options.agree ?? []),
      ...(options.merge === "" ? [] : [`--merge=${options.merge}`]),
      ...(options.clusterKeyFile === undefined ? [] : [`--cluster-key-file=${options.clusterKeyFile}`]),
    ];
    const commandLine = [program.shown, ...argv.map(shellWord)].join(" ");
    return { name, port, sentinelPort, url: urls[i] ?? "", folder, zone, argv, commandLine };
  });
}

export function hasFlag({ argv }: NodePlan, flag: string): boolean {
  return argv.some((word) => word.split("=")[0] === `--${flag}`);
}

function folderFlags(folder: string | undefined, name: string): string[] {
  if (folder === undefined) return ["--memory"];
  return folder === join(DATA_FOLDER, name) ? [] : [`--data=${folder}`];
}

interface ProcessLike {
  readonly execPath: string;
  readonly execArgv: readonly string[];
  readonly argv: readonly string[];
  readonly cwd: () => string;
}

/** Works for the sources, for a clone's cmd/concord, for dist, and for the installed `concord` command. */
export function programOf({ execPath, execArgv, argv, cwd }: ProcessLike): Program {
  const script = argv[1] ?? "";
  // Children cannot share the debugger's port.
  const nodeFlags = execArgv.filter((flag) => !flag.startsWith("--inspect"));
  // Commands in node_modules/.bin are not on the PATH, so they need npx.
  const installed = basename(dirname(script)) === ".bin" ? "npx concord" : "concord";
  const isInstalled = basename(script) === "concord" && basename(dirname(script)) !== "cmd";
  const shown = isInstalled ? installed : `node ${shellWord(relative(cwd(), script))}`;
  return { command: execPath, nodeFlags, script, shown };
}
