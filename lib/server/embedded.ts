/**
 * An embedded node. It has no port of its own: the host program mounts it in its server, or calls it directly.
 *
 *   const node = await createNode({ address: "http://localhost:3000/kv", peers: ["http://localhost:8002"], folder: "data" });
 *   app.route("/kv", node.app);          hono; with Express: app.use("/kv", node.listener)
 *
 * Peers reach the node through that server. `address` therefore defines both the URL that peers call and the mount path.
 */
import { hostname as machineName } from "node:os";
import { createMounted, type Mounted } from "../api/http/mounted.ts";
import { ConcordError } from "../core/errors.ts";
import { peersOf, startOn, type RunningNode } from "./serve.ts";
import { openAccess } from "./access.ts";
import { baseUrl, checkNodeOptions, checkOptionNames, NODE_OPTIONS, type NodeOptions } from "./options.ts";

export interface EmbedOptions extends Omit<NodeOptions, "tls" | "peers"> {
  /** The base URL of the host server including the mount path, such as http://localhost:3000/kv. Without it, the node is a spoke: only it dials. */
  readonly address?: string | undefined;
  /** Base URLs of the peers; none by default. */
  readonly peers?: readonly string[] | undefined;
}

/**
 * A Hono app of any version. Hono's types have private members, so they are incompatible between versions, although the apps work together
 * at run time.
 */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- nothing else is assignable to the apps of all versions
export type AnyHono = any;

export interface EmbeddedNode extends Omit<RunningNode, "port" | "sentinelPort" | "url">, Pick<Mounted, "listener" | "fetch"> {
  /** Mount this in the program's own Hono app: `app.route("/kv", node.app)`. */
  readonly app: AnyHono;
}

/** Placeholder address for a node without peers. */
const NO_ADDRESS = "http://localhost";

/** Nothing listens there, so the peers wait for this node's polls. */
const SPOKE_ADDRESS = "http://localhost:1";

/** Rejects with ConcordError: `invalid` for a bad option, or any error from opening the storage. */
export function createNode(given: EmbedOptions = {}): Promise<EmbeddedNode> {
  return createNodeAt(undefined, given);
}

/** `frozenMs`: see StartContext. */
export async function createNodeAt(frozenMs: number | undefined, given: EmbedOptions): Promise<EmbeddedNode> {
  const options = { ...given, peers: given.peers ?? [] };
  checkOptionNames("createNode", given, NODE_OPTIONS);
  checkNodeOptions(options);
  const isSpoke = options.peers.length + (options.join?.length ?? 0) > 0 && options.address === undefined;
  if (isSpoke && (options.copies ?? options.voters ?? (options.primary || undefined) ?? options.agree) !== undefined) {
    const message = "a node in this mode needs the address at which its peers reach it: the URL of your server including the mount path";
    throw new ConcordError("invalid", `${message}, such as http://localhost:3000/kv`);
  }
  if (isSpoke) options.name ??= machineName();
  const peers = peersOf({ ...options, tls: undefined });
  const address = baseUrl(options.address ?? (isSpoke ? SPOKE_ADDRESS : NO_ADDRESS), "the address", {});
  const ownMachineOnly = options.clusterKeyFile === undefined && options.insecure !== true;
  const access = openAccess(options);
  const { pathname, hostname } = new URL(address);
  const mounted = createMounted({
    path: pathname.replace(/\/$/, ""),
    ownMachineOnly,
    names: new Set([hostname]),
    clientsMax: options.clientsMax,
  });
  const server = { ...mounted, port: 0, url: address, renew: () => undefined };
  const { port: _port, url: _url, ...node } = await startOn({ server, access, peers, address, frozenMs }, options);
  return { ...node, app: mounted.app, listener: mounted.listener, fetch: (request) => mounted.fetch(request) };
}
