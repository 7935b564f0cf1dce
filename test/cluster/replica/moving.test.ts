/** A transport that says "it is on its way": then the peer is there, however late its pong, and what was asked of it is not asked again. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import type { Replica } from "../../../lib/cluster/replica/replica.ts";
import { at } from "../../support/chance.ts";
import { createTestReplica, shownOutputs } from "../../support/driven-nodes.ts";
import { json, openTestStore } from "../../support/stores.ts";

const { timeoutMs } = REPLICA_DEFAULTS;

/** A replica that has met `b`, which holds something else, and has asked it for that. Gives the exchange of the request. */
async function createAsking(): Promise<{ readonly replica: Replica; readonly exchange: number }> {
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

/** Ticks for a minute, with such an input each second. */
function minute(replica: Replica, exchange: number, heard: boolean): Output[] {
  const outputs: Output[] = [];
  for (let ms = 1_000; ms <= 4 * timeoutMs; ms += 1_000) {
    replica.step({ type: "moving", to: "b", exchange, heard }, at(ms));
    outputs.push(...replica.step({ type: "tick" }, at(ms)));
  }
  return outputs;
}

test("a peer whose answer is on its way for a minute is up, and is not asked for it again", async (t) => {
  const { replica, exchange } = await createAsking();
  const shown = shownOutputs(minute(replica, exchange, true)).join("\n");
  t.notRegex(shown, /repair|down/);
  t.is(replica.repairingWith, "b");
  t.true(replica.membership.find("b")!.isUp);
});

test("what it takes of ours shows only that its system runs", async (t) => {
  const { replica, exchange } = await createAsking();
  minute(replica, exchange, false);
  t.false(replica.membership.find("b")!.isUp);
});
