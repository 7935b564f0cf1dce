/** Builds the Redis command runner, and the broadcast that sends pub/sub messages to the other nodes. */
import { refusingUnfetched } from "../core/routing/first-copy.ts";
import type { Keyspace } from "../core/routing/keyspace.ts";
import type { Clock, Log, Random } from "../core/ports.ts";
import type { Policies } from "../core/policy/names.ts";
import type { Transport } from "../core/wire/transport.ts";
import { Broadcast, type BroadcastDeps } from "../cluster/node/broadcast.ts";
import type { Node } from "../cluster/node/node.ts";
import { createCommandRunner, type CommandRunner } from "../api/commands/runner.ts";
import { createDeletionLog } from "./observability/deletion-log.ts";
import type { NodeParts } from "./parts.ts";

export interface CommandsDeps extends Pick<BroadcastDeps, "later"> {
  readonly transport: Transport;
  readonly keyspace: Keyspace;
  readonly node: Node;
  readonly policies: Policies;
  readonly valueBytesMax: number;
  /** True in the default mode. */
  readonly servesOwnCopy: boolean;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly parts: NodeParts;
}

export interface Commands {
  readonly runner: CommandRunner;
  readonly broadcast: Broadcast;
}

export function createCommands(deps: CommandsDeps): Commands {
  const { keyspace, node, policies, valueBytesMax, clock, random, log, transport, later } = deps;
  const broadcast = new Broadcast({
    transport,
    later,
    pushes: deps.servesOwnCopy ? pushesOf(node) : undefined,
    peers: () => node.replica.membership.peers(),
    recipientsAt: (peer) => node.replica.members.relays.recipientsAt(node.replica.membership.find(peer)!),
    firstExchange: random.uint32(),
    monotonicMs: () => clock.now().monotonicMs,
    onPublished: (publications) => runner.store.channels.deliverAll(publications),
    subscribersOf: (channel) => runner.store.channels.countSubscribers(channel),
    onLost: (peer) => log.write("warn", `${peer} cannot keep up with the messages published on this node; some were dropped`),
  });
  if (deps.servesOwnCopy) node.replication.onProgress(() => broadcast.onProgress());
  const nowMs = (): number => clock.now().wallMs;
  const deletions = createDeletionLog(log);
  deps.parts.add(deletions);
  const runner = createCommandRunner({
    kv: keyspace.firstCopy === undefined ? keyspace.kv : refusingUnfetched(keyspace.kv, (key) => keyspace.lacks(key)),
    keyspace,
    reserve: node.reservations.reserve,
    replication: node.replication,
    hasRivalWriters: () => node.primary === undefined && node.replica.membership.peers().length > 0,
    policies,
    valueBytesMax,
    nowMs,
    log,
    onBulkDeletion: deletions.add,
    toPeers: (publication) => broadcast.publish(publication),
    messagesDelivered: () => broadcast.delivered(),
    countAtPeers: (channels) => broadcast.countSubscribers(channels),
  });
  return { runner, broadcast };
}

function pushesOf(node: Node): BroadcastDeps["pushes"] {
  const { pusher } = node.replica.copy;
  return {
    hurry() {
      if (pusher.hurryAll()) node.tick("wake");
      return pusher.position;
    },
    isUnderWay: (peer, position) => pusher.isUnderWay(peer, position),
  };
}
