/** Writes for a request that may be pipelined. */
import { needsQuorumRead, type KeyOperation } from "../../../core/interface/operation.ts";
import type { RemoteReceipt } from "../../../core/interface/remote.ts";
import type { Requester } from "../../../core/interface/requester.ts";
import type { Keyspace } from "../../../core/routing/keyspace.ts";
import type { RoutedWriteOptions } from "../../../core/routing/routed-writes.ts";
import { markSubmitted, type Pipelined } from "../../../net/listener/pipelining.ts";

export interface Writer {
  readonly client: Requester;
  readonly outgoing: Pipelined;
}

/** Submits a request's last write. Later pipelined writes wait for one that needs another node first, because they could overtake it. */
export function submitWrite(
  keyspace: Keyspace,
  { client, outgoing }: Writer,
  operations: readonly KeyOperation[],
  options?: Omit<RoutedWriteOptions, "client">,
): Promise<RemoteReceipt> {
  const written = keyspace.write(operations, { ...options, client });
  const readsFirst = (options?.copies ?? 1) > 1 && operations.some(needsQuorumRead);
  if (!readsFirst && keyspace.areLocal(operations)) markSubmitted(outgoing);
  return written;
}
