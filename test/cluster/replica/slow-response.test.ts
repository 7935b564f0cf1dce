/** While the transport reports progress on a response, the peer counts as up despite a late pong, and the request is not retried. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import type { Replica } from "../../../lib/cluster/replica/replica.ts";
import { at } from "../../support/deterministic.ts";
import { createTestReplica, summarizeOutputs } from "../../support/driven-nodes.ts";
import { json, openTestStore } from "../../support/stores.ts";

const { timeoutMs } = REPLICA_DEFAULTS;

/** A replica that has met `b`, found a difference and sent a repair request. Also returns the request's exchange number. */
async function createRequesting(): Promise<{ readonly replica: Replica; readonly exchange: number }> {
  const replica = await createTestReplica("a", { peers: ["b"] });
  const { store } = await openTestStore("b");
  store.put("k", json("1"), 0);
  replica.step({ type: "tick" }, at(0));
  const { exchange } = replica.membership.find("b")!.ping!;
  const pong = { kind: "pong", exchange, name: "b", address: "b", instance: "b-------", summary: store.summary() } as const;
  const outputs = replica.step({ type: "message", from: "b", message: pong }, at(0));
  const asked = outputs.flatMap((one) => (one.type === "send" && one.message.kind === "repair-request" ? [one.message.exchange] : []));
  return { replica, exchange: asked[0]! };
}

/** Ticks for a minute, with a `moving` input each second. */
function minute(replica: Replica, exchange: number, heard: boolean): Output[] {
  const outputs: Output[] = [];
  for (let ms = 1_000; ms <= 4 * timeoutMs; ms += 1_000) {
    replica.step({ type: "moving", to: "b", exchange, isReceiving: heard }, at(ms));
    outputs.push(...replica.step({ type: "tick" }, at(ms)));
  }
  return outputs;
}

test("a peer whose response takes a minute to arrive stays up, and the request is not retried", async (t) => {
  const { replica, exchange } = await createRequesting();
  const shown = summarizeOutputs(minute(replica, exchange, true)).join("\n");
  t.notRegex(shown, /repair|down/);
  t.is(replica.repairingWith, "b");
  t.true(replica.membership.find("b")!.isUp);
});

test("progress in sending to a peer shows only that its operating system is running", async (t) => {
  const { replica, exchange } = await createRequesting();
  minute(replica, exchange, false);
  t.false(replica.membership.find("b")!.isUp);
});
