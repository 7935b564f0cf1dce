/** The metrics of a node: the name, help text and source of each. The names are a public interface and include the unit. */
import { statSync } from "node:fs";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { diskSpace } from "../../storage/disk-space.ts";
import { RENEWAL_FAULTS, type RenewalFault } from "../certificate.ts";
import type { HttpServer } from "../../net/listener/server.ts";
import { LATENCY_BOUNDS_S, type RouteMeter } from "../../net/listener/meter.ts";
import type { Clock } from "../../core/ports.ts";
import type { BrokerLink } from "../../net/mqtt/link.ts";
import type { GrpcEndpoint } from "../../api/grpc/handler.ts";
import { heldIn } from "../../cluster/expiry/sweep.ts";
import type { Node } from "../../cluster/node/node.ts";
import type { KvStores } from "../../cluster/kv/kv-stores.ts";
import type { Store } from "../../core/store/store.ts";
import type { Peer } from "../../cluster/replica/replica.ts";
import type { RedisServer } from "../../api/redis/server.ts";
import type { LimitRefusals } from "../../api/commands/refusals.ts";
import type { MetricsText } from "../../api/http/operator.ts";
import type { Family, Metrics, Sample } from "../../runtime/metrics.ts";
import { createLoopLag, type LoopLag } from "./loop-lag.ts";
import type { ConflictCount } from "./conflicts.ts";
import type { EventCounters } from "./counters.ts";

export interface MetricsDeps {
  readonly version: string;
  readonly server: Pick<HttpServer, "meter" | "connections" | "capacity">;
  readonly node: Node;
  readonly stores: Pick<KvStores, "all">;
  readonly clock: Clock;
  readonly counters: EventCounters;
  readonly conflicts: () => Promise<ConflictCount | undefined>;
  /** The data file. Undefined for an in-memory node. */
  readonly file: string | undefined;
  readonly isReady: () => boolean;
  /** Undefined without a certificate. */
  readonly certificateUntilMs: () => number | undefined;
  readonly renewalFault: () => RenewalFault | undefined;
  readonly grpc: Pick<GrpcEndpoint, "counts">;
  readonly redis: Pick<RedisServer, "counts">;
  readonly refusals: readonly LimitRefusals[];
  /** The metrics of the node's parts. */
  readonly families: readonly Family[];
  /** Undefined if no broker is configured. */
  readonly broker: Pick<BrokerLink, "view"> | undefined;
}

export interface NodeMetrics {
  /** Loads prom-client on the first call, which saves about 100 ms at startup. */
  text(): Promise<MetricsText>;
  stop(): void;
}

/** After this long, a scrape gets the last count of conflicts. */
const COUNT_WAIT_MS = 1_000;

export function createNodeMetrics(deps: MetricsDeps): NodeMetrics {
  const lag = createLoopLag();
  let hidden = 0;
  const families = [
    ...httpMetrics(deps),
    ...clientMetrics(deps),
    ...redisMetrics(deps),
    ...grpcMetrics(deps),
    ...brokerMetrics(deps),
    ...peerMetrics(deps),
    ...repairMetrics(deps),
    ...storeMetrics(deps),
    gauge("concord_siblings", "Values that reads hide, in the first 1,000 keys with a conflict.", () => hidden),
    ...deps.families,
    ...processMetrics(deps, lag),
  ];
  let loading: Promise<Metrics> | undefined;
  return {
    async text() {
      const counting = deps.conflicts().then((count) => (hidden = count?.hidden ?? hidden));
      await Promise.race([counting, sleep(COUNT_WAIT_MS, undefined, { ref: false })]);
      const metrics = await (loading ??= import("../../runtime/metrics.ts").then(({ createMetrics }) => createMetrics(families)));
      return { contentType: metrics.contentType, text: await metrics.text() };
    },
    stop: () => lag.stop(),
  };
}

function httpMetrics({ server: { meter }, server, counters }: MetricsDeps): Family[] {
  const used = (): RouteMeter[] => meter.routes.filter(({ classes }) => classes.some((count) => count > 0));
  const nameOf = (route: RouteMeter): string => (route === meter.other ? "other" : `${route.method} ${route.path}`);
  return [
    {
      kind: "counter",
      name: "concord_http_requests_total",
      help: "HTTP requests by route and status class. Status aborted means that the client disconnected before the response was sent.",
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
      help: "Time from receiving the request headers to sending the last byte of the response.",
      labels: ["route"],
      bounds: LATENCY_BOUNDS_S,
      read: () => used().map((route) => ({ labels: { route: nameOf(route) }, counts: route.buckets, sum: route.seconds })),
    },
    {
      kind: "counter",
      name: "concord_refused_total",
      help: "Rejected input by reason: HTTP requests (source http) and contents of peer messages (source peer).",
      labels: ["source", "reason"],
      read: () => [...labelled(meter.refused, "http"), ...labelled(counters.refused, "peer")],
    },
    gauge("concord_http_connections", "Open connections.", () => server.connections),
    counter(
      "concord_http_connections_dropped_total",
      "Connections closed without a response because the connection limit was reached.",
      () => meter.droppedConnections,
    ),
  ];
}

function clientMetrics({ server }: MetricsDeps): Family[] {
  const byKind = (kind: "gauge" | "counter", name: string, help: string, field: "open" | "max" | "refused"): Family => ({
    ...{ kind, name, help, labels: ["limit"] },
    read: () => Object.entries(server.capacity.view()).map(([limit, view]) => ({ labels: { limit }, value: view[field] })),
  });
  return [
    byKind("gauge", "concord_clients", "Open Redis clients, HTTP connections, HTTP/2 requests and watches.", "open"),
    byKind("gauge", "concord_clients_max", "Their limits, which follow from --max-clients and the open-file limit.", "max"),
    byKind("counter", "concord_clients_refused_total", "Clients that were refused at these limits.", "refused"),
  ];
}

function redisMetrics({ redis, server, refusals }: MetricsDeps): Family[] {
  return [
    {
      kind: "counter",
      name: "concord_redis_commands_total",
      help: "Redis commands by kind: read, write or other.",
      labels: ["kind"],
      read: () => (["read", "write", "other"] as const).map((kind) => ({ labels: { kind }, value: redis.counts[kind] })),
    },
    counter("concord_redis_refused_total", "Redis commands that returned an error.", () => redis.counts.refused),
    {
      kind: "counter",
      name: "concord_redis_limit_refusals_total",
      help: "Redis commands that were refused although Redis would accept them, by the limit that they met.",
      labels: ["limit"],
      read: () => refusals.map(({ limit, count }) => ({ labels: { limit }, value: count })),
    },
    gauge("concord_redis_connections", "Open Redis protocol connections.", () => server.capacity.slots.redisClients.open),
  ];
}

function grpcMetrics({ grpc }: MetricsDeps): Family[] {
  return [
    {
      kind: "counter",
      name: "concord_grpc_calls_total",
      help: "gRPC calls by method and status code.",
      labels: ["method", "code"],
      read: () => grpc.counts.map(({ method, code, count }) => ({ labels: { method, code }, value: count })),
    },
  ];
}

function brokerMetrics({ broker }: MetricsDeps): Family[] {
  if (broker === undefined) return [];
  return [
    gauge("concord_mqtt_up", "1 if the MQTT broker is up, otherwise 0.", () => (broker.view().state === "up" ? 1 : 0)),
    counter("concord_mqtt_published_total", "Writes published to the broker for other stores.", () => broker.view().published),
    counter("concord_mqtt_taken_total", "Writes from other stores accepted through the broker.", () => broker.view().taken),
    counter("concord_mqtt_refused_total", "Messages from other stores that were rejected.", () => broker.view().refused),
    gauge("concord_mqtt_waiting_keys", "Keys waiting to be published to the broker.", () => broker.view().waiting),
  ];
}

function labelled(counts: ReadonlyMap<string, number>, source: string): Sample[] {
  return [...counts].map(([reason, value]) => ({ labels: { source, reason }, value }));
}

function peerMetrics({ node, clock }: MetricsDeps): Family[] {
  const startedMs = clock.now().monotonicMs;
  const peers = (): readonly Peer[] => node.replica.membership.peers();
  const perPeer = (name: string, help: string, of: (member: Peer) => number | undefined): Family => ({
    kind: "gauge",
    name,
    help,
    labels: ["peer"],
    read: () =>
      peers().flatMap((member) => {
        const value = of(member);
        return value === undefined ? [] : [{ labels: { peer: member.address }, value }];
      }),
  });
  return [
    {
      kind: "gauge",
      name: "concord_peers",
      help: "Number of peers by status, as seen from this node.",
      labels: ["status"],
      read: () =>
        ["alive", "suspect", "dead", "unknown"].map((status) => ({
          labels: { status },
          value: peers().filter((member) => member.status === status).length,
        })),
    },
    perPeer("concord_peer_up", "1 if the peer is up, otherwise 0.", ({ isUp }) => (isUp ? 1 : 0)),
    perPeer("concord_peer_lag_seconds", "Time since the peer's data last matched this node's, apart from writes in flight.", (member) => {
      const { monotonicMs } = clock.now();
      return (member.lagMs(monotonicMs) ?? monotonicMs - startedMs) / 1000;
    }),
    {
      kind: "gauge",
      name: "concord_clock_offset_seconds",
      help: "Offset of this machine's clock from the cluster time; positive if the clock is ahead.",
      read: () => samplesOf(node.replica.time.ownClockAheadMs),
    },
    {
      kind: "gauge",
      name: "concord_time_guessed",
      help: "1 if neither a peer nor most clocks have confirmed the cluster time since a reboot, otherwise 0.",
      read: () => [{ value: Number(node.replica.time.isGuessed) }],
    },
    {
      kind: "gauge",
      name: "concord_removal_lag_seconds",
      help: "For how long expired values may have stayed on the disk, because the cluster time is a guess.",
      read: () => samplesOf(node.replica.time.removalLagMs(clock.now())),
    },
    perPeer("concord_peer_clock_offset_seconds", "Offset of the peer's clock from the cluster time; positive if it is ahead.", (member) =>
      secondsOf(node.replica.time.clockAheadMs(member)),
    ),
    {
      kind: "gauge",
      name: "concord_expired_collections_held",
      help: "Expired keys and fields that stay on the disk, because this node may have extended their TTL.",
      labels: ["node"],
      read: () => heldIn(node.replica.placement.copies).map(({ name, count }) => ({ labels: { node: name }, value: count })),
    },
    perPeer("concord_peer_round_trip_seconds", "Round-trip time of the last ping.", ({ roundTripMs }) => secondsOf(roundTripMs)),
  ];
}

function samplesOf(ms: number | undefined): Sample[] {
  return ms === undefined ? [] : [{ value: ms / 1000 }];
}

function secondsOf(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1000;
}

function repairMetrics({ counters }: MetricsDeps): Family[] {
  const { repaired } = counters;
  const byDirection = (name: string, help: string, received: () => number, sent: () => number): Family => ({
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
      help: "Repairs started by this node, by strategy (kind) and result.",
      labels: ["kind", "result"],
      read: () => counters.repairs.map(({ kind, result, count }) => ({ labels: { kind, result }, value: count })),
    },
    byDirection(
      "concord_repair_bytes_total",
      "Bytes of entries transferred by repairs.",
      () => repaired.bytesIn,
      () => repaired.bytesOut,
    ),
    byDirection(
      "concord_repair_entries_total",
      "Entries transferred by repairs.",
      () => repaired.entriesIn,
      () => repaired.entriesOut,
    ),
    counter("concord_repair_removed_values_total", "Values removed by repairs because a peer had removed them.", () => repaired.dropped),
    counter("concord_push_keys_dropped_total", "Keys dropped from a full push queue and left to repair.", () => counters.pushesDropped),
    counter("concord_far_ahead_values_total", "Values received with a timestamp too far in the future.", () => counters.stampsFarAhead),
    counter(
      "concord_identities_renounced_total",
      "Times this node became a new writer without a restart.",
      () => counters.incarnationsRotated,
    ),
  ];
}

function storeMetrics({ stores, counters, file }: MetricsDeps): Family[] {
  const sum = (read: (store: Store) => number) => () => stores.all().reduce((total, store) => total + read(store), 0);
  const largest = (read: (store: Store) => number) => () => Math.max(0, ...stores.all().map(read));
  return [
    gauge(
      "concord_keys",
      "Number of stored keys.",
      sum((store) => store.durable.keyCount),
    ),
    gauge(
      "concord_values",
      "Number of stored values, including siblings and the members of collections.",
      sum((store) => store.durable.count),
    ),
    gauge(
      "concord_context_identities",
      "Writers in the context (version vector). The limit is 65,536.",
      largest((store) => store.context.incarnationCount),
    ),
    gauge(
      "concord_context_gaps",
      "Gaps in the context: ranges of writes that this node has not seen.",
      largest((store) => store.context.exceptionCount),
    ),
    counter("concord_expired_values_total", "Values that expired and were removed.", () => counters.expired),
    counter(
      "concord_kept_values_total",
      "Values kept because a peer's removal of them was unexplained.",
      sum((store) => store.removals.refused),
    ),
    gauge(
      "concord_lost_keys",
      "Damaged keys that are quarantined until a peer sends a copy.",
      sum((store) => store.quarantine.size),
    ),
    {
      kind: "gauge",
      name: "concord_disk_free_bytes",
      help: "Free space on the disk that holds the data. Absent for an in-memory node.",
      read: () => freeSpaceOf(file),
    },
    gauge("concord_storage_bytes", "Size of the data file; 0 for an in-memory node.", () => sizeOf(file)),
  ];
}

function processMetrics({ version, node, isReady, certificateUntilMs, renewalFault }: MetricsDeps, lag: LoopLag): Family[] {
  return [
    {
      kind: "gauge",
      name: "concord_info",
      help: "Always 1. The label contains the Concord version.",
      labels: ["version"],
      read: () => [{ labels: { version }, value: 1 }],
    },
    gauge("concord_ready", "1 if the node is ready to serve clients, otherwise 0.", () => (isReady() ? 1 : 0)),
    {
      kind: "gauge",
      name: "concord_certificate_expiry_timestamp_seconds",
      help: "The earliest expiry time from this node's certificate to its root CA, in Unix seconds.",
      read: () => samplesOf(certificateUntilMs()),
    },
    {
      kind: "gauge",
      name: "concord_certificate_renewal_refused",
      help: "1 if the certificate on disk is not in use: its files are invalid, or it fails as a server, as a client or for the node's name.",
      labels: ["reason"],
      read: () =>
        certificateUntilMs() === undefined
          ? []
          : RENEWAL_FAULTS.map((reason) => ({ labels: { reason }, value: Number(reason === renewalFault()) })),
    },
    gauge("concord_inbox_length", "Messages and writes waiting to be processed.", () => node.backlog.inbox),
    gauge("concord_waiting_writes", "Client writes in progress.", () => node.backlog.writes),
    gauge("concord_push_queue_keys", "Keys waiting to be pushed to peers.", () => node.replica.load.pushKeys),
    {
      kind: "summary",
      name: "concord_event_loop_lag_seconds",
      help: "Event loop lag over the last 30 to 60 seconds; quantile 1 is the maximum.",
      read: () => lag.read(),
    },
    gauge("concord_resident_memory_bytes", "Resident memory of this process.", () => process.memoryUsage.rss()),
    gauge("concord_heap_bytes", "JavaScript heap in use.", () => process.memoryUsage().heapUsed),
    counter("concord_processor_seconds_total", "User and system CPU time of this process.", () => {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1e6;
    }),
    gauge("concord_uptime_seconds", "Time since this process started.", () => process.uptime()),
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

function freeSpaceOf(file: string | undefined): Sample[] {
  if (file === undefined) return [];
  try {
    return [{ value: diskSpace(dirname(file)).freeBytes }];
  } catch {
    // The storage reports disk failures.
    return [];
  }
}
