/** How a call finds the node that answers it: on a ring (ring-servers.ts), or with a primary (../primary/servers.ts). */
import type { Peer } from "../../cluster/replica/replica.ts";
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError, type ErrorCode } from "../../core/errors.ts";
import type { Requester } from "../../core/interface/requester.ts";
import { DeliveryError } from "../../net/transport/once.ts";
import { isWrite, type KeyCall, type ResultOf, type Scope } from "./calls.ts";
import type { Holder } from "./holder.ts";
import type { ForwardingPeer } from "./peer.ts";

/** This node is one too: the keys may arrive here while a call is on its way. */
export type Server = ForwardingPeer | Holder;

export interface Servers {
  /** Makes a call about keys of one partition. */
  call<C extends KeyCall>(scope: Scope, call: C, client?: Requester): Promise<ResultOf<C>>;
  /** Runs `work` so that each partition is in exactly one successful run. Rejects with `unavailable`, naming who is missing. */
  cover<T>(scope: Scope, work: (server: Server, partitions: readonly Partition[]) => Promise<T>): Promise<T[]>;
  /** Whether a write of the last `withinMs` went to another server than the one that answers now. */
  hasLeftWrites(partition: Partition, withinMs: number): boolean;
  /** All servers of the partition, including this node, in the order that every node prefers. */
  allOf(partition: Partition): Server[];
  peerOf(member: Peer): ForwardingPeer;
}

/** Rejects with `elsewhere` or DeliveryError only if the call may be repeated. */
export async function runOnce<C extends KeyCall>(server: Server, call: C, client?: Requester): Promise<ResultOf<C>> {
  try {
    return await server.run(call, client);
  } catch (error) {
    if (error instanceof ConcordError && "member" in server) nameNode(error, server.member);
    if (!(error instanceof DeliveryError && error.mayHaveActed && isWrite(call))) throw error;
    const { name, currentAddress } = (server as ForwardingPeer).member;
    const message = `the write was sent to ${name === "" ? currentAddress : name}, which did not confirm it (${error.message})`;
    throw new ConcordError("unknown-outcome", `${message}; it may or may not be stored`, { cause: error });
  }
}

/** These errors describe the node that raised them, which is not the one that the client has asked. */
const ABOUT_NODE: ReadonlySet<ErrorCode> = new Set(["overloaded", "stopping", "storage-failed", "damaged"]);

function nameNode(error: ConcordError, { name, currentAddress }: Peer): void {
  if (ABOUT_NODE.has(error.code)) error.message = `${name === "" ? currentAddress : name} answered: ${error.message}`;
}

/** The pauses of calls between their attempts, which end early when the routes change. */
export class Wakeups {
  readonly #waiting = new Set<() => void>();

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const resume = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(resume);
        resolve();
      };
      const timer = setTimeout(resume, ms);
      this.#waiting.add(resume);
    });
  }

  wakeAll(): void {
    for (const resume of this.#waiting) resume();
  }
}
