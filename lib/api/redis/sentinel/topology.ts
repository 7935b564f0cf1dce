/** The cluster as Sentinel clients see it. Every node is a Sentinel, the primary is the master, and the other nodes are its replicas. */
import { isLoopback } from "../../../net/auth/loopback.ts";

export interface Instance {
  /** 40 hexadecimal digits. */
  readonly id: string;
  /** Where the node serves clients. */
  readonly host: string;
  readonly port: number;
  readonly sentinelPort?: number | undefined;
  readonly isUp: boolean;
  /** It refuses connections, so its clients have lost theirs. */
  readonly hasExited?: boolean;
}

export interface Topology {
  readonly term: number;
  readonly self: Instance;
  /** Until the next primary is known, this is the last one. */
  readonly master: Instance;
  /** No primary is known. In a handover the last one is up meanwhile. */
  readonly isChanging: boolean;
  /** All nodes but the master. */
  readonly replicas: readonly Instance[];
  /** Set while this node has no majority, and so cannot know the master. */
  readonly whyCutOff?: string | undefined;
  /** Set for the clients of the Sentinel port. */
  readonly isOwnPort?: boolean;
}

/** Clients add these to their list, so each must be of the kind that they already talk to. */
export function otherSentinels({ self, master, replicas, isOwnPort = false }: Topology): Instance[] {
  const others = [master, ...replicas].filter(({ id }) => id !== self.id);
  return isOwnPort ? others.flatMap((one) => (one.sentinelPort === undefined ? [] : { ...one, port: one.sentinelPort })) : others;
}

/**
 * The Sentinel port lists none. StackExchange.Redis connects to all listed nodes, takes each for a master because INFO says so, and then
 * ignores a switch to a node that it already knows.
 */
export function listedReplicas({ replicas, isOwnPort = false }: Topology): readonly Instance[] {
  return isOwnPort ? [] : replicas;
}

/**
 * The host and port for a client that has connected to `localAddress`. A node that is known as localhost runs on this machine, and a
 * client on another machine must not look for it on its own.
 */
export function addressOf({ host, port }: Instance, localAddress = "localhost"): readonly [host: string, port: string] {
  const reachedAt = localAddress.replace(/^::ffff:/, "");
  return [isLoopback(host) && !isLoopback(reachedAt) ? reachedAt : host, String(port)];
}
