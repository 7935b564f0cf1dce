/** Two nodes run on copies of one data folder. Exactly one of them changes its id and incarnation. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import type { Message } from "../../../lib/core/wire/message.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import type { Replica } from "../../../lib/cluster/replica/replica.ts";
import { ROTATIONS_MAX } from "../../../lib/core/store/guards.ts";
import { at } from "../../support/deterministic.ts";
import { createTestReplica, summarizeOutputs } from "../../support/driven-nodes.ts";
import { holds } from "../../support/property.ts";

const ID = "one-id--";

function write(replica: Replica, key: string): void {
  const value = { contentType: "", value: Buffer.from("1"), expiresAtMs: 0, observed: undefined };
  replica.step({ type: "write", ticket: 1, copies: 1, operations: [{ key, write: value }] }, at(0));
}

/** Sends a ping, and delivers the pong if the return path is open. Returns the events of both nodes. */
function ping(from: Replica, to: Replica, isAnswered: boolean): string[] {
  const { name, address, instance, id } = from.self;
  const message: Message = { kind: "ping", exchange: 7, name, address, instance, summary: from.store.summary(), extras: { id } };
  const pingOutputs = to.step({ type: "message", from: address, message }, at(0));
  const reply = pingOutputs.find((output): output is Extract<Output, { type: "reply" }> => output.type === "reply")!.message;
  const answered = isAnswered ? from.step({ type: "message", from: to.self.address, message: reply }, at(0)) : [];
  return summarizeOutputs([...pingOutputs, ...answered]).filter((line) => line.startsWith("id-renewed"));
}

test("exactly one node changes its id, whichever pings first and even with a one-way link", async (t) => {
  const anyPings = fc.array(fc.record({ first: fc.boolean(), isAnswered: fc.boolean() }), { minLength: 1, maxLength: 8 });
  await holds(
    t,
    fc.asyncProperty(anyPings, fc.constantFrom("b", "c", "d", "e"), async (pings, name) => {
      const nodes = [
        await createTestReplica("a", { id: ID, peers: [name] }),
        await createTestReplica(name, { id: ID, peers: ["a"] }),
      ] as const;
      for (const node of nodes) write(node, "k");
      const before = nodes.map(({ store }) => store.incarnation);
      const reported = [...pings, { first: true, isAnswered: true }, { first: false, isAnswered: true }].flatMap(({ first, isAnswered }) =>
        first ? ping(nodes[0], nodes[1], isAnswered) : ping(nodes[1], nodes[0], isAnswered),
      );
      assert.equal(reported.length, 1);
      assert.notEqual(nodes[0].self.id, nodes[1].self.id);
      for (const node of nodes) write(node, "k2");
      assert.deepEqual(
        nodes.map(({ store }, i) => store.incarnation === before[i]),
        nodes.map(({ self }) => self.id === ID),
        "a new id comes with a new incarnation",
      );
    }),
    { numRuns: 60 },
  );
});

test("id changes are rate-limited when every ping claims this node's id", async (t) => {
  const replica = await createTestReplica("a", { peers: [] });
  const claim = (i: number): string[] => {
    const summary = replica.store.summary();
    const message: Message = {
      kind: "ping",
      exchange: i,
      name: "x",
      address: "x",
      instance: "\xff".repeat(8),
      summary,
      extras: { id: replica.self.id },
    };
    return summarizeOutputs(replica.step({ type: "message", from: "x", message }, at(i))).filter((line) => line.startsWith("id-renewed"));
  };
  t.is(Array.from({ length: 3 * ROTATIONS_MAX }, (_, i) => claim(i)).flat().length, ROTATIONS_MAX);
});
