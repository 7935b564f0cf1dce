/** Nodes in the test's process, on free ports, with a captured log. They keep their data in memory unless a folder is given. */
import type { Log } from "../../lib/core/ports.ts";
import { startNode, type RunningNode, type ServeOptions } from "../../lib/server/serve.ts";
import { send } from "./http.ts";
import { freePort, freePorts } from "./ports.ts";
import type { Teardown } from "./teardown.ts";
import { waitFor } from "./wait.ts";

export interface TestNode extends RunningNode {
  readonly lines: string[];
}

/** The options of the node at a position in its cluster. */
export type OptionsOf = (at: number) => Partial<ServeOptions>;

/** Ping on every tick, and repair without a random delay. */
const TUNING = { pingEveryMs: 1, jitterMs: 0 };

/** A process runs one test at a time, so these are its nodes. */
const started = new Set<TestNode>();

/** Captures all log lines above debug level. */
export function logInto(lines: string[]): Log {
  return { write: (level, line) => void (level === "debug" || lines.push(line)) };
}

/** A node with the product's own timers. */
export async function startTimedNode(t: Teardown, options: Partial<ServeOptions> = {}): Promise<TestNode> {
  const lines: string[] = [];
  const node = await startNode({
    port: 0,
    peers: [],
    quietMs: 0,
    log: logInto(lines),
    memory: (options.folder ?? options.storage) === undefined,
    ...options,
  });
  const testNode = { ...node, lines };
  started.add(testNode);
  t.teardown(() => node.stop().finally(() => started.delete(testNode)));
  return testNode;
}

/** A node that ticks only when the test does, as in `until`. */
export async function startTestNode(t: Teardown, options: Partial<ServeOptions> = {}): Promise<TestNode> {
  const createTicker = () => ({ stop: () => undefined });
  const port = options.port ?? (await freePort());
  return startTimedNode(t, { port, createTicker, tuning: TUNING, timeoutMs: 2_000, ...options });
}

/** Starts `count` nodes that list each other as peers. */
export async function startCluster(t: Teardown, count: number, options: Partial<ServeOptions> | OptionsOf = {}): Promise<TestNode[]> {
  const optionsOf = typeof options === "function" ? options : () => options;
  const ports = await freePorts(count);
  const peers = ports.map((port) => `http://localhost:${port}`);
  return Promise.all(ports.map((port, at) => startTestNode(t, { port, peers, ...optionsOf(at) })));
}

/** Two nodes that have met and then stop pinging. A ping in flight could start a repair, and so deliver a `local` write. */
export async function startQuietPair(t: Teardown, more: ServeOptions["tuning"] = {}): Promise<[TestNode, TestNode]> {
  const tuning = { pingEveryMs: 3_600_000, jitterMs: 0, ...more };
  const first = await startTestNode(t, { tuning });
  const second = await startTestNode(t, { tuning, peers: [first.url] });
  const hasMet = ({ kv }: TestNode): boolean => kv.status().peers.some(({ status, inSync }) => status === "alive" && inSync !== undefined);
  await until("the nodes have met", () => hasMet(first) && hasMet(second), [first, second]);
  return [first, second];
}

/** Like `startCluster`, but the nodes reach each other only through the proxies that `open` puts in front of their ports. */
export async function startProxiedCluster<Proxy extends { readonly url: string }>(
  t: Teardown,
  count: number,
  open: (port: number) => Promise<Proxy>,
  optionsOf: OptionsOf,
): Promise<(TestNode & { readonly proxy: Proxy })[]> {
  const ports = await freePorts(count);
  const proxies = await Promise.all(ports.map(open));
  const peers = proxies.map(({ url }) => url);
  const start = (port: number, at: number) =>
    startTestNode(t, { name: `node${at + 1}`, port, address: peers[at]!, peers, ...optionsOf(at) });
  return (await Promise.all(ports.map(start))).map((node, at) => ({ ...node, proxy: proxies[at]! }));
}

/**
 * Whether the nodes hold the same data and know it, so that each can work alone in a split. Equal hashes are not enough: a new node that
 * has not yet confirmed its first copy refuses a collection, which might lack members.
 */
export async function haveSameData(nodes: readonly TestNode[]): Promise<boolean> {
  const states = await Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json));
  return new Set(nodes.map(({ kv }) => kv.hash())).size === 1 && states.every(({ firstCopy }) => firstCopy !== "copying");
}

/** Ticks the nodes until the condition is truthy. If it gives up, its error shows the logs of all nodes of the test. */
export async function until(what: string, condition: () => unknown, nodes: readonly Pick<RunningNode, "tick">[] = []): Promise<void> {
  const poll = async (): Promise<boolean> => {
    if (await condition()) return true;
    for (const node of nodes) node.tick();
    return false;
  };
  await waitFor(what, poll, { nodes: [...started] });
}
