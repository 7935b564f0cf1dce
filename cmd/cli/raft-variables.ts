/**
 * RAFT_BIND_ADDR, RAFT_JOIN_ADDR and RAFT_DIR, with which consensus-based stores are started. On a new data folder they mean `--agree`
 * with every key agreed. A folder that holds ordinary keys keeps working as before, because those keys would otherwise be unreachable.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { hasMemberFolder } from "../../lib/agree/member/folder.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import type { RunningNode, ServeOptions } from "../../lib/server/serve.ts";
import { MARKER_FILE } from "../../lib/storage/folder.ts";
import { readListen } from "./agree-flags.ts";
import { readVariable, type Environment } from "./environment.ts";
import { EXIT, Failure } from "./exit.ts";
import { readNodeUrl } from "./settings.ts";

export interface StartedNode {
  readonly node: RunningNode;
  /** The options in effect. */
  readonly options: ServeOptions;
  readonly warnings: readonly string[];
}

export interface RaftStart {
  /** Empty unless the node is configured by NODE_ID (seed-variables.ts). */
  readonly env: Environment;
  /** The values of the flags, which take precedence. */
  readonly flags: { readonly data: string | undefined; readonly agree: string | undefined; readonly etcd: string | undefined };
  readonly start: (options: ServeOptions) => Promise<RunningNode>;
}

const KEEPS_MODE =
  "RAFT_BIND_ADDR and RAFT_JOIN_ADDR are ignored, because the data folder holds keys that were written without agreement. " +
  "To convert: run concord export --out=FILE, stop the node, move its data folder away, start it again, and run concord import FILE";

/** Starts a node with `given` and what the variables add. */
export async function startWithRaftVariables(given: ServeOptions, { env, flags, start }: RaftStart): Promise<StartedNode> {
  // Compose passes an unset variable as an empty string.
  const read = (name: string): string | undefined => readVariable(env, name) || undefined;
  const bind = read("RAFT_BIND_ADDR");
  const target = read("RAFT_JOIN_ADDR");
  const raftFolder = read("RAFT_DIR");
  if ((bind ?? target ?? raftFolder) === undefined) return { node: await start(given), options: given, warnings: [] };
  const wanted = flags.data === undefined && given.folder !== undefined ? (raftFolder ?? given.folder) : given.folder;
  // A node that first ran without RAFT_DIR has its data in the default folder.
  const folder = !isStore(wanted) && isStore(given.folder) ? given.folder : wanted;
  const warnings =
    folder === wanted ? [] : [`RAFT_DIR is ignored, because this node's data is in ${folder}: move that folder to ${wanted}`];
  const withoutEtcd = { ...given, folder, agree: undefined };
  const agreed = withAgreement({ ...given, folder }, bind, target, flags);
  if (flags.agree === undefined && isStore(folder) && !hasMemberFolder(folder)) {
    const node = await start(withoutEtcd);
    if (node.kv.status().keys > 0) return { node, options: withoutEtcd, warnings: [...warnings, KEEPS_MODE] };
    await node.stop();
  }
  const mayRepeatId = flags.data === undefined && raftFolder === undefined && target !== undefined && folder !== undefined;
  if (mayRepeatId) return startInOwnFolder({ ...agreed, folder }, start);
  return { node: await start(agreed), options: agreed, warnings };
}

/**
 * Nodes that join with the same NODE_ID get a folder per port. The first keeps the usual folder. The others find it locked once, and find
 * their own folder from then on, in whichever order the nodes start.
 */
async function startInOwnFolder(usual: ServeOptions & { readonly folder: string }, start: RaftStart["start"]): Promise<StartedNode> {
  const { name, folder, port } = usual;
  if (!isStore(`${folder}-${port}`)) {
    try {
      return { node: await start(usual), options: usual, warnings: [] };
    } catch (error) {
      if (!isLocked(error) || port === 0) throw error;
    }
  }
  const options = { ...usual, name: `${name}-${port}`, folder: `${folder}-${port}` };
  const warning = `another node has NODE_ID=${name} too, so this one is called ${options.name} and keeps its data in ${options.folder}`;
  return { node: await start(options), options, warnings: [warning] };
}

export function isLocked(error: unknown): error is ConcordError {
  return error instanceof ConcordError && error.code === "locked";
}

function withAgreement(
  options: ServeOptions,
  bind: string | undefined,
  target: string | undefined,
  flags: RaftStart["flags"],
): ServeOptions {
  const { agree, merge = [], join: given = [], tls } = options;
  const url = target === undefined || target.includes("://") ? target : `${tls === undefined ? "http" : "https"}://${target}`;
  const joined = {
    ...options,
    join: url === undefined || given.length > 0 ? given : [as("RAFT_JOIN_ADDR", () => readNodeUrl("join", url))],
  };
  if (flags.agree !== undefined && agree === undefined) return joined;
  const listen = agree?.endpoints === undefined && agree?.port === undefined ? as("RAFT_BIND_ADDR", () => readListen(bind)) : {};
  const isChosen = merge.some(({ prefix, policy }) => prefix === "" || policy === "agreed");
  return {
    ...joined,
    agree: { program: flags.etcd, ...agree, ...listen },
    merge: isChosen ? merge : [...merge, { prefix: "", policy: "agreed" }],
  };
}

/** Makes a flag's error message name the variable. */
function as<T>(variable: string, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw error instanceof Failure ? new Failure(EXIT.usage, error.message.replace(/^--[\w-]+/, variable)) : error;
  }
}

function isStore(folder: string | undefined): boolean {
  return folder !== undefined && existsSync(join(folder, MARKER_FILE));
}
