/**
 * A node repairs from a malicious peer over real sockets. Whatever the peer replies, the node keeps its data and counts the violation.
 * test/e2e/hostile.test.ts checks the memory use.
 */
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { Context } from "../../../../lib/core/data/context.ts";
import type { Dot } from "../../../../lib/core/data/dot.ts";
import type { RepairReceipt } from "../../../../lib/core/interface/output.ts";
import type { RepairAnswer } from "../../../../lib/core/wire/message.ts";
import { absoluteOf } from "../../../../lib/core/data/relative-context.ts";
import { CELL_BYTES } from "../../../../lib/cluster/repair/sketch.ts";
import {
  EMPTY,
  entryOf,
  everything,
  HostilePeer,
  NO_RECORD,
  requestOf,
  siblingOf,
  type RepairHandler,
} from "../../../support/hostile-peer.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { compared } from "../../../support/explained.ts";
import { INCARNATIONS_MAX } from "../../../../lib/core/data/codec.ts";

const KEYS = 20;

interface Fixture {
  readonly node: TestNode;
  readonly peer: HostilePeer;
  readonly dots: readonly Dot[];
}

/**
 * Most cases claim more deletions than a repair may apply without proof. The node's identity is random, and for one in 2,000 the first
 * sketch does not decode. `entryBytes` makes a larger sketch worthwhile then, where a store this small would ask for a full repair.
 */
const TUNING = { pingEveryMs: 1, jitterMs: 0, dropsAllowed: 0, dropShareMax: 0.5, entryBytes: 1_000 };

async function start(t: ExecutionContext): Promise<Fixture> {
  const peer = await HostilePeer.start(t);
  peer.isReachable = false;
  const node = await startTestNode(t, { peers: [peer.url], tuning: TUNING, timeoutMs: 10_000 });
  await node.ready;
  for (let i = 0; i < KEYS; i++) await node.kv.write([{ key: `k${i}`, value: Buffer.from(String(i)) }]);
  const { reply } = await peer.send(node.url, requestOf(new Context()));
  peer.seen = absoluteOf((reply as RepairAnswer).context, new Context());
  const [own] = [...peer.seen.incarnations()];
  return { node, peer, dots: Array.from({ length: KEYS }, (_, i) => ({ incarnation: own!, counter: i + 1 })) };
}

async function violationsOf(node: TestNode): Promise<{ readonly peers: Record<string, number>; readonly valuesKept: number }> {
  const response = await fetch(`${node.url}/status`);
  return ((await response.json()) as { refused: { peers: Record<string, number>; valuesKept: number } }).refused;
}

interface Case {
  readonly lie: (fixture: Fixture) => RepairHandler;
  /** The counter that must increase. */
  readonly reason?: string;
  readonly kept?: boolean;
  /** The repair outcome that the node reports. */
  readonly result: RepairReceipt["result"];
}

const forged = (dot: Dot) => siblingOf("k1", "forged", dot, { digest: "d".repeat(16) });

const identities = (letter: string, count: number): Context =>
  Context.of(Array.from({ length: count }, (_, i) => ({ incarnation: String(i).padStart(8, letter), counter: 1 })));

const CASES: Readonly<Record<string, Case>> = {
  "a summary that matches no reply": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request, { summary: peer.summary() }),
    result: "differs",
  },
  "endless empty pages": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request, { more: true }),
    reason: "no-progress",
    result: "interrupted",
  },
  "entries whose hashes are wrong": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request, { entries: [entryOf("k1", [forged({ incarnation: "hostile!", counter: 1 })])] }),
    reason: "hash",
    result: "interrupted",
  },
  "other contents under the node's own dots": {
    lie:
      ({ peer, dots }) =>
      (request) =>
        peer.answer(request, { entries: dots.map((dot, i) => entryOf(`k${i}`, [siblingOf(`k${i}`, "forged", dot)])) }),
    reason: "dot",
    result: "differs",
  },
  "a dot that the node never issued": {
    lie:
      ({ peer, dots }) =>
      (request) =>
        peer.answer(request, { entries: [entryOf("k1", [], [{ ...dots[0]!, counter: 1_000 }])] }),
    reason: "dot",
    result: "differs",
  },
  "a context with more dots than the node has issued": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request, { context: everything(peer.seen) }),
    reason: "context",
    result: "interrupted",
  },
  "a context with too many identities": {
    lie: ({ peer }) => {
      // Each page is within the limit. They are built in advance, because this peer shares its thread with the node's timeouts.
      const [first, second] = [identities("a", 100), identities("b", INCARNATIONS_MAX - 50)];
      return (request) => peer.answer(request, { covered: request.seen.covers(first) ? second : first, more: true });
    },
    reason: "context",
    result: "interrupted",
  },
  "an empty store that has seen everything": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request),
    kept: true,
    result: "too-many-drops",
  },
  "an empty store that has seen everything, in pages that name every key": {
    lie:
      ({ peer, dots }) =>
      (request) =>
        peer.answer(request, { entries: dots.map((_, i) => ({ key: `k${i}`, record: NO_RECORD, gone: [] })) }),
    kept: true,
    result: "too-many-drops",
  },
  "a sketch that drops everything": {
    lie:
      ({ peer }) =>
      (request) =>
        request.cells === 0
          ? peer.answer(request, { summary: peer.summary() })
          : peer.answer(request, { sketch: Buffer.alloc(request.cells * CELL_BYTES) }),
    kept: true,
    result: "too-many-drops",
  },
  "undecodable sketches": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request, {
          summary: peer.summary(),
          ...(request.cells > 0 && { sketch: Buffer.alloc(request.cells * CELL_BYTES, 0x5a) }),
        }),
    result: "differs",
  },
  "a sketch of a million cells": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request, { summary: peer.summary(), ...(request.cells > 0 && { sketch: Buffer.alloc(1_000_000 * CELL_BYTES) }) }),
    reason: "malformed",
    result: "interrupted",
  },
  "a context delta with dots that the node has not issued": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request, { context: { from: "seen", gained: everything(peer.seen), lacked: new Context() } }),
    reason: "context",
    result: "interrupted",
  },
  "a page that covers dots that the node has not issued": {
    lie:
      ({ peer }) =>
      (request) =>
        peer.answer(request, { more: true, covered: everything(peer.seen) }),
    reason: "context",
    result: "interrupted",
  },
  garbage: { lie: () => () => Buffer.alloc(100_000, 0xc0), result: "interrupted" },
  "nothing at all": { lie: () => (_request, outgoing) => void outgoing.destroy(), result: "interrupted" },
};

for (const [what, { lie, reason, kept = false, result }] of Object.entries(CASES)) {
  test.serial(`malicious repair reply: ${what}`, async (t) => {
    const fixture = await start(t);
    const { node, peer } = fixture;
    let count = 0;
    peer.onRepairRequest = lie(fixture);
    const summary = { ...EMPTY, root: "r".repeat(16), count: 7 };
    peer.summary = () => ({ ...summary, context: String(count++).padStart(8, "c") });
    const hash = node.kv.hash();
    peer.isReachable = true;
    // The node may first give the peer time to repair from it.
    const ended = () => node.kv.status().lastRepair?.result ?? "behind";
    await until("a repair has ended", () => ended() !== "behind", [node]);
    t.is(ended(), result);
    const refused = await violationsOf(node);
    if (reason !== undefined) t.true(refused.peers[reason]! >= 1, JSON.stringify(refused));
    if (kept) t.true(refused.valuesKept >= KEYS, JSON.stringify(refused));
    t.is(node.kv.hash(), hash);
    t.is(node.kv.status().keys, KEYS);
    await node.kv.write([{ key: "after", value: Buffer.from("1") }]);
    t.not(node.kv.get("after"), undefined);
    t.is(node.kv.status().stopped, undefined);
  });
}

test("comparing with a malicious peer returns the error and changes nothing", async (t) => {
  const { node, peer } = await start(t);
  const hash = node.kv.hash();
  const lies: readonly RepairHandler[] = [
    (request) => peer.answer(request, { sketch: Buffer.alloc(1_000_000 * CELL_BYTES) }),
    (request) => peer.answer(request, { sketch: Buffer.alloc(request.cells * CELL_BYTES + 1) }),
    (request) =>
      peer.answer(request, { sketch: Buffer.alloc(request.cells * CELL_BYTES), context: everything(peer.seen), summary: peer.summary() }),
    (request) => peer.answer(request),
  ];
  peer.summary = () => ({ ...EMPTY, root: "r".repeat(16), count: 7 });
  peer.isReachable = true;
  await until("the peer is up", () => node.kv.status().peers[0]?.status === "alive", [node]);
  for (const lie of lies) {
    peer.onRepairRequest = lie;
    const response = await fetch(`${node.url}/repair?dryRun=true&peer=${encodeURIComponent(peer.url)}`, { method: "POST" });
    t.is(response.status, 502);
    t.regex(((await response.json()) as { error: string }).error, /^cannot compare with /);
  }
  t.is(node.kv.hash(), hash);
  t.true(...compared((await violationsOf(node)).peers["malformed"]!, ">=", 2));
});

test("repeated violations by a peer are logged once a minute", async (t) => {
  const { node, peer } = await start(t);
  const wrong = entryOf("k1", [forged({ incarnation: "hostile!", counter: 1 })]);
  for (let i = 0; i < 50; i++) await peer.push(node.url, [wrong]);
  t.is((await violationsOf(node)).peers["hash"], 50);
  t.is(node.lines.filter((line) => line.includes("does not match its hash")).length, 1);
});

test("deletions that the peer proves with a dot each are applied, however many there are", async (t) => {
  const { node, peer, dots } = await start(t);
  const entries = dots.map((dot, i) => entryOf(`k${i}`, [], [dot, { incarnation: "honest!!", counter: i + 1 }]));
  t.like((await peer.push(node.url, entries)).reply, { kind: "push-ack", exchange: 1, accepted: true });
  await sleep(20);
  t.is(node.kv.status().keys, 0);
  t.is((await violationsOf(node)).valuesKept, 0);
});
