/**
 * Counts the effects of writes whose replies are lost, in any runtime. The runtime's program calls `writeThroughFaults`, and asks this
 * process for the faults. No write may take effect twice, or at all if its error has `mayBeStored: false`.
 */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { serveDuring } from "../support/ports.ts";
import { startProcessCluster } from "../support/process-clusters.ts";
import { openProxy, type Tap } from "../support/proxy.ts";
import type { Teardown } from "../support/teardown.ts";

/** JavaScript that defines `writeThroughFaults(connect, { nodes, control })`. Each write has a key of its own. */
export const WRITER = `
async function writeThroughFaults(connect, { nodes, control }) {
  const outcomes = [];
  const note = (kind, key, written) =>
    written.then((result) => ({ result: result !== false }), ({ code, mayBeStored }) => ({ code, mayBeStored }))
      .then((outcome) => (outcomes.push({ kind, key, ...outcome }), outcome));
  const writes = {
    increment: (store, key) => store.increment(key),
    create: (store, key) => store.put(key, 1, { ifAbsent: true }),
    delete: (store, key) => store.delete(key),
  };
  const plain = connect({ nodes });
  await plain.put("plain", new Uint8Array(0));
  if (!(await plain.touch("plain", 60000)) || !(await plain.delete("plain"))) throw new Error("a write without a body has failed");
  for (const [kind, write] of Object.entries(writes))
    for (let i = 0; i < 4; i++) {
      const [store, key] = [connect({ nodes }), "lost/" + kind + i];
      // This write leaves a connection for the next one to reuse.
      await store.put(kind === "delete" ? key : "warm", 1);
      await (await fetch(control + "/lose")).text();
      await note(kind, key, write(store, key));
    }
  for (let round = 0; round < 4; round++) {
    // A single node shows what its client reports, and two what a failover does.
    const store = connect({ nodes: round % 2 === 0 ? nodes.slice(0, 1) : nodes });
    let count = 0;
    let killed;
    let isDead = false;
    const work = async () => {
      for (let after = 0; after < 3; after += isDead ? 1 : 0) {
        const key = "killed/" + round + "/" + count++;
        if (count === 200) killed = fetch(control + "/kill").then((reply) => reply.text()).then(() => (isDead = true));
        await note("increment", key, store.increment(key));
      }
    };
    await Promise.all(Array.from({ length: 8 }, work));
    await killed;
    await (await fetch(control + "/start")).text();
  }
  return outcomes;
}`;

export interface Target {
  readonly nodes: readonly string[];
  readonly control: string;
}

export interface Outcome {
  readonly kind: "increment" | "create" | "delete";
  readonly key: string;
  /** Set on success: false if a deletion found no key. */
  readonly result?: boolean;
  readonly code?: string;
  readonly mayBeStored?: boolean;
}

/**
 * The two nodes are no peers, so each one's copy shows what it has applied. A browser cannot tell that a write was not
 * sent, so there every error has `mayBeStored`. Resolves with the counts.
 */
export async function countEffects(t: Teardown, run: (target: Target) => Promise<Outcome[]>, { isBrowser = false } = {}): Promise<string> {
  const faults: Record<string, () => unknown> = {};
  const server = createServer((incoming, outgoing) => void Promise.resolve(faults[incoming.url!]?.()).then(() => outgoing.end("done")));
  const control = `http://127.0.0.1:${await serveDuring(t, server)}`;
  const start = async () => (await startProcessCluster(t, { count: 1, flags: [`--allow-origin=${control}`] })).nodes[0]!;
  const [first, second] = [await start(), await start()];

  let losesReply = false;
  const tap: Tap = (connection) => (chunk, direction) => {
    if (!losesReply || direction !== "up" || !/^(?:POST|PUT|DELETE) /.test(chunk.toString("latin1"))) return;
    losesReply = false;
    connection.fault = { kind: "close midway", bytes: 0 };
  };
  const proxy = await openProxy(t, first.port, { tap });
  faults["/lose"] = () => (losesReply = true);
  // The proxy's port closes with the node, so that a new connection is refused.
  faults["/kill"] = () => Promise.all([first.end("SIGKILL"), proxy.close()]);
  faults["/start"] = () => first.start().then(() => proxy.listen());

  const outcomes = await run({ nodes: [`http://127.0.0.1:${proxy.port}`, second.url], control });
  const values = await Promise.all([first, second].map(({ client }) => client.store.getMany(outcomes.map(({ key }) => key))));
  const counted = outcomes.map((outcome, at) => {
    const [here, there] = values.map((all) => Number(all[at] ?? 0)) as [number, number];
    return { ...outcome, effects: outcome.kind === "delete" ? 1 - here : here + there, isMoved: there > 0 };
  });
  const count = (isCounted: (one: (typeof counted)[number]) => boolean): number => counted.filter(isCounted).length;
  const counts = {
    writes: counted.length,
    // A write that the node has refused would prove nothing.
    lostReplies: Math.min(
      proxy.counts.broken,
      count(({ key, effects }) => key.startsWith("lost/") && effects > 0),
    ),
    unknown: count(({ mayBeStored }) => mayBeStored === true),
    notStored: count(({ mayBeStored }) => mayBeStored === false),
    failedOver: count(({ isMoved }) => isMoved),
    storedThoughDenied: count(({ mayBeStored, effects }) => mayBeStored === false && effects > 0),
    acknowledgedButMissing: count(({ result, effects }) => result === true && effects === 0),
    resent: count(({ effects, code, result }) => effects > 1 || code === "condition-failed" || result === false),
  };
  const text = JSON.stringify(counts);
  assert.deepEqual([counts.lostReplies, counts.storedThoughDenied, counts.acknowledgedButMissing], [12, 0, 0], text);
  if (isBrowser) assert.deepEqual([counts.resent, counts.notStored], [0, 0], text);
  else assert.ok(counts.resent === 0 && counts.notStored > 0 && counts.failedOver > 0, text);
  return text;
}
