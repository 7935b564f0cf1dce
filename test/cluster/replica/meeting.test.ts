/** A write made during the first contact of two nodes is repaired immediately, not one ping round later. */
import test from "ava";
import type { Message } from "../../../lib/core/wire/message.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import type { Replica } from "../../../lib/cluster/replica/replica.ts";
import { at } from "../../support/deterministic.ts";
import { createTestReplica } from "../../support/driven-nodes.ts";

/** Delivers one node's messages to the other immediately, and the replies too. */
function deliver(nodes: Readonly<Record<string, Replica>>, from: string, outputs: readonly Output[]): void {
  for (const output of outputs) {
    if (output.type !== "send") continue;
    const there = nodes[output.to]!;
    const answered = there.step({ type: "message", from, message: output.message }, at(1));
    const reply = answered.find((other): other is Extract<Output, { type: "reply" }> => other.type === "reply");
    if (reply !== undefined) deliver(nodes, from, nodes[from]!.step({ type: "message", from: output.to, message: reply.message }, at(1)));
    deliver(nodes, output.to, answered.concat(there.endBatch(at(1))));
  }
}

test("a write between a node's pong and the pong to its own ping is repaired immediately", async (t) => {
  const [a, b] = [await createTestReplica("a", { peers: ["b"] }), await createTestReplica("b", { peers: ["a"] })];
  const ask = (node: Replica, from: string, message: Message) => node.step({ type: "message", from, message }, at(0));
  const sent = (outputs: readonly Output[]) => outputs.find((output) => output.type === "send")!.message;
  const replied = (outputs: readonly Output[]) => outputs.find((output) => output.type === "reply")!.message;
  // b has met a and considers it up. a knows that, and is waiting for the pong to its own ping.
  const metByB = ask(a, "b", sent(b.step({ type: "tick" }, at(0))));
  ask(b, "a", replied(metByB));
  const answer = replied(ask(b, "a", sent(metByB)));
  const key = "k";
  a.step(
    {
      type: "write",
      ticket: 1,
      copies: 1,
      operations: [{ key, write: { contentType: "", value: Buffer.from("1"), expiresAtMs: 0, observed: undefined } }],
    },
    at(0),
  );
  t.deepEqual(a.endBatch(at(0)), [], "b is not up here, so nothing is pushed to it");
  deliver({ a, b }, "a", ask(a, "b", answer));
  t.is(b.store.read(key).length, 1);
});
