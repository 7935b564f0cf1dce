/** In-process nodes on free ports, with memory storage, a captured log and manual ticks. */
import type { ExecutionContext } from "ava";
import type { Log } from "../../lib/core/ports.ts";
import { startNode, type RunningNode, type ServeOptions } from "../../lib/server/serve.ts";
import { PATIENCE_MS } from "./patience.ts";
import { freePorts } from "./ports.ts";

export { freePorts };

export interface TestNode extends RunningNode {
  readonly lines: string[];
}

/** Ping on every tick, and repair without a random delay. */
const TUNING = { pingEveryMs: 1, jitterMs: 0 };

/** Captures all log lines above debug level. */
export function logInto(lines: string[]): Log {
  return { write: (level, line) => void (level === "debug" || lines.push(line)) };
}

export async function startTestNode(t: ExecutionContext, options: Partial<ServeOptions> = {}): Promise<TestNode> {
  const lines: string[] = [];
  const log = logInto(lines);
  const createTicker = () => ({ stop: () => undefined });
  const port = options.port ?? (await freePorts(1))[0]!;
  const node = await startNode({ port, peers: [], log, createTicker, tuning: TUNING, timeoutMs: 2_000, ...options });
  t.teardown(() => node.stop());
  return { ...node, lines };
}

/** Ticks the nodes until the condition holds. */
export async function until(
  t: ExecutionContext,
  what: string,
  condition: () => unknown,
  nodes: readonly RunningNode[] = [],
): Promise<void> {
  const endMs = performance.now() + PATIENCE_MS;
  // Back off, or the pings would starve each other on a busy machine.
  for (let waitMs = 20; !(await condition()); await pause((waitMs = Math.min(200, waitMs * 1.1)))) {
    if (performance.now() > endMs) return t.fail(`timed out after ${PATIENCE_MS / 1_000} s waiting for: ${what}`);
    for (const node of nodes) node.tick();
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Starts `count` nodes that list each other as peers. */
export async function startCluster(t: ExecutionContext, count: number, options: Partial<ServeOptions> = {}): Promise<TestNode[]> {
  const ports = await freePorts(count);
  const peers = ports.map((port) => `http://localhost:${port}`);
  return Promise.all(ports.map((port) => startTestNode(t, { ...options, port, peers })));
}
