/** The membership is an injected dependency of the replica. This test replaces it. */
import test from "ava";
import type { Output } from "../../../lib/core/interface/output.ts";
import { createPeerList } from "../../../lib/cluster/membership/membership.ts";
import { at } from "../../support/deterministic.ts";
import { createTestReplica } from "../../support/driven-nodes.ts";

const sent = (outputs: readonly Output[]): string[] =>
  outputs.flatMap((output) => (output.type === "send" ? [`${output.message.kind} ${output.to}`] : []));

test("a membership's own messages are sent on a tick, to the address in use", async (t) => {
  const message = { kind: "push-ack", exchange: 7, accepted: true } as const;
  const replica = await createTestReplica("a", {
    peers: ["b"],
    createMembership: (options, wallMs) => ({
      ...createPeerList(options, wallMs),
      onTick: () => [{ type: "send", to: "b", message }],
    }),
  });
  t.deepEqual(sent(replica.step({ type: "tick" }, at(0))), ["ping b", "push-ack b"]);
});
