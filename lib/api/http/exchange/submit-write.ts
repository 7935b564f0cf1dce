/** Writes for a request that may be pipelined. */
import type { KeyOperation } from "../../../core/interface/operation.ts";
import type { HasLeft, RemoteReceipt } from "../../../core/interface/remote.ts";
import type { Keyspace } from "../../../core/routing/keyspace.ts";
import type { RoutedWriteOptions } from "../../../core/routing/routed-writes.ts";
import { markSubmitted } from "../../../net/listener/pipelining.ts";
import type { HttpContext } from "./context.ts";

/** Submits a request's last write. Later pipelined writes wait for one that goes to another node, because they could overtake it. */
export function submitWrite(
  keyspace: Keyspace,
  c: HttpContext,
  operations: readonly KeyOperation[],
  options?: RoutedWriteOptions,
): Promise<RemoteReceipt> {
  const written = keyspace.write(operations, { ...options, hasLeft: hasLeft(c) });
  if (keyspace.areLocal(operations)) markSubmitted(c.env.outgoing);
  return written;
}

/** A mounted app that is called directly has no socket. */
export function hasLeft({ env: { incoming, isInProcess } }: HttpContext): HasLeft {
  return () => isInProcess !== true && !incoming.socket.writable;
}
