/**
 * Two injected dependencies decide which nodes a replica talks to: the membership and the placement. These tests replace both. Keys that
 * start with b are held by this node and b, keys that start with c by this node and c, and all other keys by all nodes.
 */
import test from "ava";
import fc from "fast-check";
import { everywhere, WHOLE, type Placement } from "../../../lib/core/data/placement.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import type { Summary } from "../../../lib/core/wire/message.ts";
import { createStaticMembership } from "../../../lib/cluster/membership/membership.ts";
import type { Replica } from "../../../lib/cluster/replica/replica.ts";
import { at } from "../../support/deterministic.ts";
import { createTestReplica } from "../../support/driven-nodes.ts";
import { holds } from "../../support/property.ts";
import { json } from "../../support/stores.ts";

const NAMES = ["", "b", "c"];

/** `d` shares no keys with this node. */
const byLetter: Placement = {
  partitionOf: (key) => Math.max(WHOLE, NAMES.indexOf(key.slice(0, 1))),
  holdersOf: (partition, peers) => peers.filter(({ address }) => (partition === WHOLE ? address !== "d" : address === NAMES[partition])),
};

const sent = (outputs: readonly Output[]): string[] =>
  outputs.flatMap((output) => (output.type === "send" ? [`${output.message.kind} ${output.to}`] : []));

async function createMet(theirs?: Summary): Promise<{ readonly replica: Replica; readonly outputs: Output[] }> {
  const peers = ["b", "c", "d"];
  const replica = await createTestReplica("a", { peers, placement: byLetter });
  replica.step({ type: "tick" }, at(0));
  const outputs = peers.flatMap((name) => {
    const { exchange } = replica.membership.find(name)!.ping!;
    const pong = {
      kind: "pong",
      exchange,
      name,
      address: name,
      instance: name.padEnd(8, "-"),
      summary: theirs ?? replica.store.summary(),
    } as const;
    return replica.step({ type: "message", from: name, message: pong }, at(0));
  });
  return { replica, outputs };
}

const write = (replica: Replica, key: string, copies = 1): Output[] =>
  replica.step({ type: "write", ticket: 1, operations: [{ key, write: json("1") }], copies }, at(1));

test("a write goes to the peers that hold its key, and to no others", async (t) => {
  for (const [key, holders] of [
    ["b1", ["push b"]],
    ["c1", ["push c"]],
    ["x", ["push b", "push c"]],
  ] as const) {
    const { replica } = await createMet();
    write(replica, key);
    t.deepEqual(sent(replica.endBatch(at(1))), holders, key);
  }
});

test("a write that needs more copies than the key has holders is rejected", async (t) => {
  const { replica } = await createMet();
  const codes = (outputs: readonly Output[]): string[] =>
    outputs.flatMap((output) => (output.type === "answer-client" && !output.result.ok ? [output.result.error.code] : []));
  t.deepEqual(codes(write(replica, "b1", 3)), ["invalid"]);
  t.deepEqual(codes(write(replica, "x", 3)), []);
});

test("a quorum read queries the holders of the key", async (t) => {
  const { replica } = await createMet();
  const ask = (key: string, copies: number): Output[] => replica.step({ type: "read", ticket: 2, key, copies, seen: [] }, at(1));
  t.deepEqual(sent(ask("c1", 2)), ["read-request c"]);
  t.deepEqual(sent(ask("x", 3)).sort(), ["read-request b", "read-request c"]);
});

test("a peer that shares no keys is neither compared nor repaired from", async (t) => {
  const theirs: Summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 9, context: "c".repeat(8) };
  const { replica, outputs } = await createMet(theirs);
  t.deepEqual(
    replica.membership.members().map(({ address, differed }) => [address, differed > 1]),
    [
      ["b", true],
      ["c", true],
      ["d", false],
    ],
  );
  t.deepEqual(
    sent(outputs).filter((line) => line.startsWith("repair-request")),
    ["repair-request b"],
    "one repair at a time",
  );
});

test("the default placement puts every key on all peers", (t) => {
  const peers = fc.array(fc.record({ address: fc.string() }));
  holds(
    t,
    fc.property(fc.string(), peers, (key, all) => everywhere.holdersOf(everywhere.partitionOf(key), all) === all),
  );
});

test("a membership's own messages are sent on a tick, to the address in use", async (t) => {
  const message = { kind: "push-ack", exchange: 7, accepted: true } as const;
  const replica = await createTestReplica("a", {
    peers: ["b"],
    createMembership: (options, wallMs) => ({
      ...createStaticMembership(options, wallMs),
      onTick: () => [{ type: "send", to: "b", message }],
    }),
  });
  t.deepEqual(sent(replica.step({ type: "tick" }, at(0))), ["ping b", "push-ack b"]);
});
