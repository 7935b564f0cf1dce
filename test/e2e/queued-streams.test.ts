/** Node.js sends the responses of an HTTP/2 connection one after the other, so on a slow link the last ones wait for long. */
import test from "ava";
import { grpcClient } from "../api/grpc/support.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { SlowLink } from "../support/slow-link.ts";

test("a response that waits behind others is not taken for a stalled reader", async (t) => {
  const node = await new NodeProcess(t, await freePort(), {}).start();
  const value = "x".repeat(300_000);
  await node.client.put("k", value);
  const link = await SlowLink.open(t, node.port, { roundTripMs: 80 });
  const { call } = grpcClient(t, link.port, "kvstore.proto", "kvstore.KvStore");
  const lengthOf = (reply: unknown) => (reply as { readonly versions: readonly { readonly value: string }[] }).versions[0]!.value.length;
  const lengths = await Promise.all(Array.from({ length: 40 }, () => call("Get", { key: "k" }).then(lengthOf, String)));
  t.deepEqual(new Set(lengths), new Set([value.length]));
});
