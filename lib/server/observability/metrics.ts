/**
 * The metrics of one node: each with its name, what it says, and where it is read. The names are part of the interface; units are in them.
 */
import { statSync } from "node:fs";
import { dirname } from "node:path";
import { diskSpace } from "../../storage/disk-space.ts";
import type { HttpServer } from "../../net/listener/server.ts";
import { LATENCY_BOUNDS_S, type RouteMeter } from "../../net/listener/meter.ts";
import type { Clock } from "../../core/ports.ts";
import type { BrokerLink } from "../../net/mqtt/link.ts";
import type { GrpcDoor } from "../../api/grpc/handler.ts";
import type { Node } from "../../cluster/node/node.ts";
import type { Member } from "../../cluster/replica/replica.ts";
import type { RedisServer } from "../../api/redis/server.ts";
import type { MetricsText } from "../../api/http/operator.ts";
import type { Family, Metrics, Sample } from "../../runtime/metrics.ts";
import { createLoopLag, type LoopLag } from "./loop-lag.ts";
import type { Tallies } from "./counters.ts";

export interface MetricsDeps {
  readonly version: string;
  readonly server: Pick<HttpServer, "meter" | "connections">;
  readonly node: Node;
  readonly clock: Clock;
  readonly tallies: Tallies;
  /** The file that the data is in; undefined in memory. */
  readonly file: string | undefined;
  readonly isReady: () => boolean;
  /** Undefined without a certificate. */
  readonly certificateUntilMs: () => number | undefined;
  readonly grpc: () => Pick<GrpcDoor, "counts">;
  readonly redis: () => Pick<RedisServer, "connections" | "counts">;
  /** Those of backups and compaction. */
  readonly upkeep: readonly Family[];
  /** Undefined without one. */
  readonly broker: Pick<BrokerLink, "view"> | undefined;
}

export interface NodeMetrics {
  /** The library is loaded by whoever asks first: a node that nobody watches starts a tenth of a second sooner. */
  text(): Promise<MetricsText>;
  stop(): void;
}

export function createNodeMetrics(deps: MetricsDeps): NodeMetrics {
  const lag = createLoopLag();
  const families = [
    ...ofRequests(deps),
    ...ofRedis(deps),
    ...ofGrpc(deps),
    ...ofBroker(deps),
    ...ofPeers(deps),
    ...ofRepairs(deps),
    ...ofTheStore(deps),
    ...deps.upkeep,
    ...ofTheProcess(deps, lag),
  ];
  let loading: Promise<Metrics> | undefined;
  return {
    async text() {
      const metrics = await (loading ??= import("../../runtime/metrics.ts").then(({ createMetrics }) => createMetrics(families)));
      return { contentType: metrics.contentType, text: await metrics.text() };
    },
    stop: () => lag.stop(),
  };
}

function ofRequests({ server: { meter }, server, tallies }: MetricsDeps): Family[] {
  const used = (): RouteMeter[] => meter.routes.filter(({ classes }) => classes.some((count) => count > 0));
  const nameOf = (route: RouteMeter): string => (route === meter.other ? "other" : `${route.method} ${route.path}`);
  return [
    {
      kind: "counter",
      name: "concord_http_requests_total",
      help: "Requests by route and by the class of their answer's status; aborted: the client was gone before the answer was.",
      labels: ["route", "status"],
      read: () =>
        used().flatMap((route) =>
          route.classes.flatMap((value, i) =>
            value === 0 ? [] : [{ labels: { route: nameOf(route), status: i === 0 ? "aborted" : `${i}xx` }, value }],
          ),
        ),
    },
    {
      kind: "histogram",
      name: "concord_http_request_duration_seconds",
      help: "From a request's headers to the last byte of its answer.",
      labels: ["route"],
      bounds: LATENCY_BOUNDS_S,
      read: () => used().map((route) => ({ labels: { route: nameOf(route) }, counts: route.buckets, sum: route.seconds })),
    },
    {
      kind: "counter",
      name: "concord_refused_total",
      help: "Input that was refused: requests of anybody (source http), and what messages of peers held (source peer).",
      labels: ["source", "reason"],
      read: () => [...labelled(meter.refused, "http"), ...labelled(tallies.refused, "peer")],
    },
    gauge("concord_http_connections", "Open connections.", () => server.connections),
    counter(
      "concord_http_connections_dropped_total",
      "Connections that were closed unanswered because there were too many.",
      () => meter.droppedConnections,
    ),
  ];
}

function ofRedis({ redis }: MetricsDeps): Family[] {
  return [
    {
      kind: "counter",
      name: "concord_redis_commands_total",
      help: "Commands of the Redis protocol, by whether they read or write keys.",
      labels: ["kind"],
      read: () => (["read", "write", "other"] as const).map((kind) => ({ labels: { kind }, value: redis().counts[kind] })),
    },
    counter(
      "concord_redis_refused_total",
      "Commands of the Redis protocol that were answered with an error.",
      () => redis().counts.refused,
    ),
    gauge("concord_redis_connections", "Open connections that speak the Redis protocol.", () => redis().connections),
  ];
}

function ofGrpc({ grpc }: MetricsDeps): Family[] {
  return [
    {
      kind: "counter",
      name: "concord_grpc_calls_total",
      help: "Calls of gRPC by method and by the code with which they ended.",
      labels: ["method", "code"],
      read: () => grpc().counts.map(({ method, code, count }) => ({ labels: { method, code }, value: count })),
    },
  ];
}

function ofBroker({ broker }: MetricsDeps): Family[] {
  if (broker === undefined) return [];
  return [
    gauge("concord_mqtt_up", "1 while the MQTT broker is up.", () => (broker.view().state === "up" ? 1 : 0)),
    counter("concord_mqtt_published_total", "Writes that this node has published for other stores.", () => broker.view().published),
    counter("concord_mqtt_taken_total", "Writes of other stores that this node has taken from the broker.", () => broker.view().taken),
    counter("concord_mqtt_refused_total", "Messages of other stores that were not taken.", () => broker.view().refused),
    gauge("concord_mqtt_waiting_keys", "Keys that are still to be published.", () => broker.view().waiting),
  ];
}

function labelled(counts: ReadonlyMap<string, number>, source: string): Sample[] {
  return [...counts].map(([reason, value]) => ({ labels: { source, reason }, value }));
}

function ofPeers({ node, clock }: MetricsDeps): Family[] {
  const startedMs = clock.now().monotonicMs;
  const members = (): readonly Member[] => node.replica.membership.members();
  const perPeer = (name: string, help: string, of: (member: Member) => number | undefined): Family => ({
    kind: "gauge",
    name,
    help,
    labels: ["peer"],
    read: () =>
      members().flatMap((member) => {
        const value = of(member);
        return value === undefined ? [] : [{ labels: { peer: member.address }, value }];
      }),
  });
  return [
    {
      kind: "gauge",
      name: "concord_peers",
      help: "Peers by what this node thinks of them.",
      labels: ["status"],
      read: () =>
        ["alive", "suspect", "dead", "unknown"].map((status) => ({
          labels: { status },
          value: members().filter((member) => member.status === status).length,
        })),
    },
    perPeer("concord_peer_up", "1 for a peer that answers, 0 for one that does not.", ({ isUp }) => (isUp ? 1 : 0)),
    perPeer("concord_peer_lag_seconds", "Since when the peer and this node hold different data; 0 while they hold the same.", (member) =>
      member.isInSync ? 0 : Math.max(0, clock.now().monotonicMs - (member.agreedMs ?? startedMs)) / 1000,
    ),
    {
      kind: "gauge",
      name: "concord_clock_offset_seconds",
      help: "By how much this machine's clock is ahead of the time that all nodes share; negative when it is behind.",
      read: () => samplesOf(node.replica.time.ownClockAheadMs),
    },
    perPeer("concord_peer_clock_offset_seconds", "The same of the clock of a peer's machine.", (member) =>
      secondsOf(node.replica.time.clockAheadMs(member)),
    ),
    perPeer("concord_peer_round_trip_seconds", "How long the last ping took.", ({ roundTripMs }) => secondsOf(roundTripMs)),
  ];
}

function samplesOf(ms: number | undefined): Sample[] {
  return ms === undefined ? [] : [{ value: ms / 1000 }];
}

function secondsOf(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1000;
}

function ofRepairs({ tallies }: MetricsDeps): Family[] {
  const { repaired } = tallies;
  const bothWays = (name: string, help: string, received: () => number, sent: () => number): Family => ({
    kind: "counter",
    name,
    help,
    labels: ["direction"],
    read: () => [
      { labels: { direction: "in" }, value: received() },
      { labels: { direction: "out" }, value: sent() },
    ],
  });
  return [
    {
      kind: "counter",
      name: "concord_repairs_total",
      help: "Repairs of this node from a peer, by what they came to and how they ended.",
      labels: ["kind", "result"],
      read: () => tallies.repairs.map(({ kind, result, count }) => ({ labels: { kind, result }, value: count })),
    },
    bothWays(
      "concord_repair_bytes_total",
      "Bytes of entries that repairs have moved.",
      () => repaired.bytesIn,
      () => repaired.bytesOut,
    ),
    bothWays(
      "concord_repair_entries_total",
      "Entries that repairs have moved.",
      () => repaired.entriesIn,
      () => repaired.entriesOut,
    ),
    counter("concord_repair_removed_values_total", "Values that repairs have removed because a peer had.", () => repaired.dropped),
    counter("concord_push_keys_dropped_total", "Keys left to repair because too many waited for a peer.", () => tallies.pushesDropped),
    counter("concord_far_ahead_values_total", "Values whose time was too far ahead to be followed.", () => tallies.stampsFarAhead),
    counter("concord_identities_renounced_total", "Times that this node went on under a new identity.", () => tallies.identitiesRenounced),
  ];
}

function ofTheStore({ node, tallies, file }: MetricsDeps): Family[] {
  const { store } = node.replica;
  return [
    gauge("concord_keys", "Keys.", () => store.durable.keyCount),
    gauge("concord_values", "Live values.", () => store.durable.count),
    gauge("concord_siblings", "Live values beyond one for each key: writes that did not know of each other.", () =>
      Math.max(0, store.durable.count - store.durable.keyCount),
    ),
    gauge("concord_context_identities", "Identities that have written.", () => store.context.incarnationCount),
    gauge("concord_context_gaps", "Gaps in what was seen of them.", () => store.context.exceptionCount),
    counter("concord_expired_values_total", "Values that expired and were removed.", () => tallies.expired),
    counter(
      "concord_kept_values_total",
      "Values that a peer would have removed without an explanation, and that stayed.",
      () => store.removals.refused,
    ),
    gauge("concord_lost_keys", "Keys that the disk has lost and that wait for a peer.", () => store.quarantine.size),
    {
      kind: "gauge",
      name: "concord_disk_free_bytes",
      help: "What is left on the disk that holds the data. Missing in memory.",
      read: () => freeOf(file),
    },
    gauge("concord_storage_bytes", "Size of the data's file; 0 in memory.", () => sizeOf(file)),
  ];
}

function ofTheProcess({ version, node, isReady, certificateUntilMs }: MetricsDeps, lag: LoopLag): Family[] {
  return [
    {
      kind: "gauge",
      name: "concord_info",
      help: "1, with the version.",
      labels: ["version"],
      read: () => [{ labels: { version }, value: 1 }],
    },
    gauge("concord_ready", "1 when clients may be sent here.", () => (isReady() ? 1 : 0)),
    {
      kind: "gauge",
      name: "concord_certificate_expiry_timestamp_seconds",
      help: "When this node's certificate ends, or that of its CA if that is sooner, in seconds since 1970.",
      read: () => samplesOf(certificateUntilMs()),
    },
    gauge("concord_inbox_length", "Messages and writes that wait to be taken.", () => node.backlog.inbox),
    gauge("concord_waiting_writes", "Writes of clients under way.", () => node.backlog.writes),
    gauge("concord_push_queue_keys", "Keys that wait to be pushed to peers.", () => node.replica.load.pushKeys),
    {
      kind: "summary",
      name: "concord_event_loop_lag_seconds",
      help: "How late this process was in the last half minute to minute; quantile 1 is the latest.",
      read: () => lag.read(),
    },
    gauge("concord_resident_memory_bytes", "Memory of this process.", () => process.memoryUsage.rss()),
    gauge("concord_heap_bytes", "Of it JavaScript's.", () => process.memoryUsage().heapUsed),
    counter("concord_processor_seconds_total", "Time on the processor.", () => {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1e6;
    }),
    gauge("concord_uptime_seconds", "Since this process began.", () => process.uptime()),
  ];
}

function gauge(name: string, help: string, read: () => number): Family {
  return { kind: "gauge", name, help, read: () => [{ value: read() }] };
}

function counter(name: string, help: string, read: () => number): Family {
  return { kind: "counter", name, help, read: () => [{ value: read() }] };
}

function sizeOf(file: string | undefined): number {
  return file === undefined ? 0 : (statSync(file, { throwIfNoEntry: false })?.size ?? 0);
}

function freeOf(file: string | undefined): Sample[] {
  if (file === undefined) return [];
  try {
    return [{ value: diskSpace(dirname(file)).freeBytes }];
  } catch {
    // A disk that is gone is told of by who writes to it.
    return [];
  }
}
