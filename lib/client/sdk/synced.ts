/** Waits until other nodes hold all that the client's node has (GET /v1/synced). */
import { ClientError } from "./error.ts";
import { parseJsonReply } from "./node-request.ts";
import type { Nodes } from "./nodes.ts";
import type { Order } from "./order.ts";
import type { SyncedOptions } from "./synced-options.ts";
import { queryOf } from "./value.ts";

/** How long a node holds the request. */
const WAITS_MS = 3_000;

export async function untilSynced(nodes: Nodes, order: Order, { with: peers, signal }: SyncedOptions = {}): Promise<void> {
  const names = peers === undefined ? undefined : [peers].flat();
  if (names?.length === 0 || names?.some((name) => typeof name !== "string" || name === "" || name.includes(",")) === true)
    throw new ClientError("invalid", 'with must name one peer or more, such as ["office"]');
  await order.afterEarlierCalls(signal);
  let asked = nodes;
  let ticket: string | undefined;
  do {
    const path = `/v1/synced${queryOf({ with: names?.join(","), ticket })}`;
    const reply = await asked.request({ kind: "read", request: { method: "GET", path, signal, waitsMs: WAITS_MS, accepted: [200, 202] } });
    ({ ticket } = parseJsonReply(reply) as { readonly ticket?: string });
    // Another node would answer for its own data.
    if (asked === nodes) asked = nodes.at(reply.node);
  } while (ticket !== undefined);
}
