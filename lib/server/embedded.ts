/**
 * A node inside a program: without a port, mounted in the program's own server or called by the program alone.
 *
 *   const node = await createNode({ address: "http://localhost:3000/kv", peers: ["http://localhost:8002"], folder: "data" });
 *   app.route("/kv", node.app);          hono; with Express: app.use("/kv", node.listener)
 *
 * Its peers reach it through that server, at the server's address and the path of the mount; that is all that they need to know. So the
 * address is one truth for both: what the peers call and where the program mounts.
 */
import { createMounted, type Mounted } from "../api/http/mounted.ts";
import { ConcordError } from "../core/errors.ts";
import { peersOf, startOn, type RunningNode } from "./serve.ts";
import { openAccess } from "./access.ts";
import { baseUrl, checkNodeOptions, type NodeOptions } from "./options.ts";

export interface EmbedOptions extends Omit<NodeOptions, "tls" | "peers"> {
  /** The base URL of the program's server with the path of the mount: http://localhost:3000/kv. A node with peers needs one. */
  readonly address?: string | undefined;
  /** Base URLs of the peers; none by default. */
  readonly peers?: readonly string[] | undefined;
}

/**
 * An app of hono, whichever version the program has: the types of one have private parts, and are refused by the others. At run time they
 * go together.
 */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- nothing else is assignable to the apps of all versions
export type AnyHono = any;

export interface EmbeddedNode extends Omit<RunningNode, "port" | "url">, Pick<Mounted, "listener" | "fetch"> {
  /** To be mounted in the program's own app of hono: `app.route("/kv", node.app)`. */
  readonly app: AnyHono;
}

/** Of a node that nobody else knows. */
const NO_ADDRESS = "http://localhost";

/** Rejects with ConcordError: `invalid` (an option), and what the storage refuses with. */
export async function createNode(given: EmbedOptions = {}): Promise<EmbeddedNode> {
  const options = { ...given, peers: given.peers ?? [] };
  checkNodeOptions(options);
  if (options.peers.length + (options.join?.length ?? 0) > 0 && options.address === undefined) {
    const message = "a node with peers needs the address at which they reach it: that of the program's server, with the path of the mount";
    throw new ConcordError("invalid", `${message}, such as http://localhost:3000/kv`);
  }
  const peers = peersOf({ ...options, tls: undefined });
  const address = baseUrl(options.address ?? NO_ADDRESS, "the address", {});
  const ownMachineOnly = options.clusterKeyFile === undefined && options.insecure !== true;
  const access = openAccess(options);
  const { pathname, hostname } = new URL(address);
  const mounted = createMounted({ path: pathname.replace(/\/$/, ""), ownMachineOnly, names: new Set([hostname]) });
  const server = { ...mounted, port: 0, url: address, renew: () => undefined };
  const { port: _port, url: _url, ...node } = await startOn({ server, access, peers, address }, options);
  return { ...node, app: mounted.app, listener: mounted.listener, fetch: (request) => mounted.fetch(request) };
}
