/**
 * Two in-process Concord nodes with memory storage, connected through counting proxies.
 *
 * The nodes are partitioned, declare each other dead, and accept their changes. All traffic after the partition heals is counted: the pings
 * that detect the difference, and the repairs in both directions.
 *
 * To measure work instead of waiting, the nodes tick every 10 ms and repair without a random delay. With default settings, a node detects
 * the difference at its next ping, within ten seconds.
 */
import { subscribe } from "node:diagnostics_channel";
import { startNode, type RunningNode } from "../../../lib/server/serve.ts";
import { openProxy } from "../../support/proxy.ts";
import type { Teardown } from "../../support/teardown.ts";
import { freePorts } from "../../support/ports.ts";
import { parts, pollUntil, startWatch, untilQuiet, type Measured, type System } from "./system.ts";
import type { Change, Side } from "./workload.ts";

/** Longer than any of these repairs, so that only one ping per direction is counted. */
const PING_EVERY_MS = 2_000;

const TICK_EVERY_MS = 10;
const WRITES = 1_000;
const LIST_LIMIT = 1_000;
const silent = { write: () => undefined };

export async function createConcord(t: Teardown): Promise<System> {
  let requests = 0;
  subscribe("http.server.request.start", () => requests++);
  const [portA = 0, portB = 0] = await freePorts(2);
  const links = [await openProxy(t, portA), await openProxy(t, portB)] as const;
  const [linkA, linkB] = [links[0].port, links[1].port];
  const start = (name: string, port: number, link: number, peer: number): Promise<RunningNode> =>
    startNode({
      memory: true,
      name,
      port,
      address: `http://localhost:${link}`,
      peers: [`http://localhost:${peer}`],
      pingEveryMs: PING_EVERY_MS,
      tuning: { jitterMs: 0 },
      log: silent,
      createTicker: tickOften,
    });
  const a = await start("a", portA, linkA, linkB);
  let b: RunningNode;
  const bytes = (): number => links.reduce((sum, link) => sum + link.bytes, 0);
  const isEqual = (): boolean => a.kv.hash() === b.kv.hash();
  const isDone = (): boolean => isEqual() && [a, b].every((node) => node.kv.status().repairingWith === undefined);

  return {
    async load(before) {
      for (const some of parts([...before], WRITES))
        await write(
          a,
          some.map(([key, value]) => ({ key, value })),
        );
      b = await start("b", portB, linkB, linkA);
      await pollUntil(() => isDone() && [a, b].every((node) => node.kv.status().peers[0]?.inSync === true));
      await Promise.all(links.map((link) => link.close()));
      await pollUntil(() => [a, b].every((node) => node.kv.status().peers[0]?.status === "dead"));
    },
    async change(side, changes) {
      await write(side === "a" ? a : b, changes);
    },
    async reconcile(): Promise<Measured> {
      requests = 0;
      for (const link of links) link.resetCounts();
      await Promise.all(links.map((link) => link.listen()));
      await pollUntil(() => bytes() > 0);
      const watch = startWatch();
      await pollUntil(isEqual);
      const times = watch();
      await pollUntil(isDone);
      await untilQuiet(bytes);
      return { bytes: bytes(), messages: 2 * requests, ...times };
    },
    contents: async (side: Side) => contentsOf(side === "a" ? a : b),
    async close() {
      await Promise.all([a.stop(), b.stop()]);
    },
  };
}

async function write(node: RunningNode, changes: readonly Change[]): Promise<void> {
  await node.kv.write(
    changes.map(({ key, value }) => ({ key, value: value === undefined ? undefined : Buffer.from(JSON.stringify(value)) })),
  );
}

function contentsOf(node: RunningNode): Map<string, string> {
  const found = new Map<string, string>();
  for (let after: string | undefined, more = true; more; more = after !== undefined) {
    const { entries, cursor } = node.kv.list({ ...(after === undefined ? {} : { after }), limit: LIST_LIMIT });
    for (const { key, value } of entries) found.set(key, JSON.parse(Buffer.from(value.value).toString()) as string);
    after = cursor;
  }
  return found;
}

function tickOften(tick: () => void): { stop(): void } {
  const timer = setInterval(tick, TICK_EVERY_MS);
  return { stop: () => clearInterval(timer) };
}
