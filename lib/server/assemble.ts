/**
 * Assembles a node from what serve.ts has opened. This is the one place that decides which modes are on: each becomes a part (parts.ts).
 *
 * Everything is built in dependency order: replica, driver, store, modes, keyspace, protocols, reports.
 */
import { createRequire } from "node:module";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Backend } from "../agree/member/backend.ts";
import { runCommandLine } from "../api/commands/cli-syntax.ts";
import { createGrpcEndpoint } from "../api/grpc/handler.ts";
import { createApp } from "../api/http/app.ts";
import type { BrowsersOptions } from "../api/http/browsers.ts";
import { ringApiOf } from "../api/http/peer/ring.ts";
import { clusterSupportOf, STANDALONE } from "../api/redis/cluster.ts";
import { createRedisServer } from "../api/redis/server.ts";
import { REPLICA_DEFAULTS, VALUE_BYTES_MAX } from "../cluster/config.ts";
import { createFilling } from "../cluster/maintenance/filling.ts";
import { createKv } from "../cluster/node/kv.ts";
import { partitionedStores } from "../cluster/node/kv-stores.ts";
import { Node } from "../cluster/node/node.ts";
import { Replica, type ReplicaOptions } from "../cluster/replica/replica.ts";
import type { Policies } from "../core/policy/names.ts";
import type { Log, Random } from "../core/ports.ts";
import { createClusterKv } from "../core/routing/cluster-kv.ts";
import { adaptRouter } from "../core/routing/own-router.ts";
import { Keyspace } from "../core/routing/keyspace.ts";
import type { HttpServer } from "../net/listener/server.ts";
import type { BrokerAccess } from "../net/mqtt/link.ts";
import { createCronSchedule, createCronTicker } from "../runtime/cron.ts";
import type { CopiedStorage } from "../storage/backup/online-copy.ts";
import type { DiskStorage } from "../storage/disk.ts";
import { withRecoveryAdvice } from "../storage/failure.ts";
import { writeNodeId } from "../storage/node-id.ts";
import type { NodeAccess } from "./access.ts";
import { createAgreement, REFUSING_INBOX } from "./agreed/agreement.ts";
import { followAgreed } from "./agreed/events.ts";
import { createAgreedKeys, type AgreedPlan } from "./agreed/keys.ts";
import { linkToBroker } from "./broker.ts";
import { createBulletin } from "./bulletin.ts";
import { createCommands } from "./commands.ts";
import { createFirstRound } from "./first-round.ts";
import { ringForwardingOf, type Forwarding } from "./forwarding/forwarding.ts";
import { lagOf } from "./forwarding/lag.ts";
import { createLinks } from "./links.ts";
import { fillingMarkIn } from "./maintenance/filling.ts";
import { createMaintenance } from "./maintenance/maintenance.ts";
import { createMayStop } from "./maintenance/may-stop.ts";
import { createScrubPace } from "./maintenance/scrub-pace.ts";
import { readMembersFile, writeMembersFile } from "./members-file.ts";
import { createMembers } from "./members.ts";
import type { NodeTime } from "./node-time.ts";
import { lineOf } from "./observability/log-lines.ts";
import { createObserver } from "./observability/observer.ts";
import { createReports } from "./observability/reports.ts";
import { definedOf, primarySettingsOf, type NodeOptions } from "./options.ts";
import type { NodeParts, NodePart } from "./parts.ts";
import { primaryPartOf } from "./primary/part.ts";
import { createSentinel } from "./primary/sentinel.ts";
import { previewChange } from "./preview.ts";
import { partitionedLineOf, partitionedView } from "./ring/events.ts";
import { placementOf, RING_LINK_LIMITS, type NodeData } from "./ring/open-data.ts";
import { ringOperationsOf, type RingOperations } from "./ring/operations.ts";
import type { RunningNode } from "./running-node.ts";
import { shutDown } from "./shutdown.ts";

export interface Resources {
  /** Empty. If the assembly fails, the caller stops the parts that were added. */
  readonly parts: NodeParts;
  readonly name: string;
  readonly address: string;
  /** The persistent id from the data folder. A node without a folder generates a random id. */
  readonly id: string | undefined;
  readonly peers: readonly string[];
  readonly log: Log;
  readonly access: NodeAccess;
  readonly server: HttpServer;
  readonly broker: BrokerAccess | undefined;
  /** The source of agreement, if any. */
  readonly backend: Backend | undefined;
  readonly agreedPlan: AgreedPlan;
  readonly time: NodeTime;
  readonly random: Random;
  readonly storage: CopiedStorage;
  /** Undefined for an in-memory node. */
  readonly disk: DiskStorage | undefined;
  readonly data: NodeData;
  readonly policies: Policies;
}

export async function assemble(resources: Resources, options: NodeOptions): Promise<RunningNode> {
  const { name, address, log, access, server, storage, time, policies, parts } = resources;
  const core = createCore(resources, options);
  const { node, kv, links, round, shutdown, valueBytesMax } = core;
  const [replica, gate, stopping] = [node.replica, round.gate, shutdown.signal];
  const base = { ...resources, ...core, replica, gate, stopping, publish: createBulletin(node) };

  const primary = primaryPartOf(base, options);
  const lag = lagOf(base);
  const forwarding = primary ?? ringForwardingOf(base, lag, options);
  const ring = ringOperationsOf({ ...base, folder: options.folder }, lag);
  const agreement = options.agree && createAgreement({ ...base, allAreKnown: () => !links.isStarting, onRound: () => round.check() });
  const agreed = createAgreedKeys({ ...base, agreement, stored: forwarding?.stored ?? new Keyspace(kv) }, options);
  parts.add({ router: options.router && adaptRouter(options.router) }, agreement, agreed, forwarding, ring, lag);

  const keyspace = new Keyspace(kv, parts.routers, stopping);
  const broker = linkToBroker({ ...base, ...core.replicaOptions, options, kv: keyspace.copy, primacy: keyspace.primacy });
  const { runner, broadcast } = createCommands({ ...base, keyspace, valueBytesMax, transport: links.transport, later });
  const sentinel = primary && (await createSentinel({ node, part: primary, channels: runner.store.channels }));
  const members = createMembers({ ...base, group: agreement });
  const view = resources.data.ring && partitionedView(resources.data.ring.stores);
  const follow = agreement && ((onPoll: () => void) => followAgreed({ agreement, router: agreed.router }, onPoll));
  const observer = createObserver({ ...base, view, follow });
  const backupRows = { agreedRows: agreed.backupRows, clusterRows: ring && (() => ring.backupRows()) };
  const maintenance = createMaintenance({ ...base, ...backupRows, plan: options.backups });
  const mayStop = createMayStop(base, options.folder);
  parts.add(sentinel, members, observer, maintenance, mayStop, broker && { about: () => ({ mqtt: broker.view() }) });

  const notReady = (): string | undefined => (stopping.aborted ? "the node is stopping" : (node.stopped?.message ?? parts.notReady()));
  const clients = { kv: keyspace.kv, keyspace, policies, log, gate, valueBytesMax, stopping, meter: server.meter };
  const guards = { browsers: browsersOf(address, options), access: access.incoming(log) };
  const { cluster, logLineOf, http } = servicesOf(keyspace, ring, forwarding);
  const about = { version: VERSION, port: server.port, isDurable: options.folder !== undefined, cluster, sentinel: sentinel?.sentinel };
  const store = { ...runner.store, ownKeys: options.scan === "slots" ? cluster.ownKeys : undefined };
  const redis = createRedisServer({ ...clients, store, access: access.connecting(log), about });
  const grpc = createGrpcEndpoint({ ...clients, commands: runner, clusterpb: options.clusterpb, access: guards.access, notReady });
  const reports = createReports({ ...base, version: VERSION, keyspace, runner, redis, grpc, broker, notReady, lineOf: logLineOf }, options);
  const peers = { inbox: agreed.isAlone ? REFUSING_INBOX : links.inbox, takePairs: links.takePairs };
  const preview = previewChange.bind(undefined, { members, ring, agreement });
  const operator = { maintenance, members, primary, preview, mayStop: mayStop.ask };
  const app = createApp({ ...clients, ...guards, ...reports, ...peers, ...http, ...operator, commands: runner.store, events: observer });

  node.listen({
    onEvent: (event) => parts.onEvent(event),
    onChanges(changes) {
      kv.onChanges(changes);
      if (observer.isOn) observer.onChanged(changes.map(({ key }) => key));
    },
    onArrivals(keys) {
      kv.onArrivals(keys);
      observer.onChanged(keys);
    },
    onPublish: (from, message) => broadcast.receive(from, message),
    onFailure: core.fail,
    messages: observer,
  });
  links.connect({ node, keyspace, broker });
  await parts.start({ keyspace, runner, opened: gate.opened });

  // Everything must exist before this call, because it dispatches the queued requests immediately.
  server.serve(app, (text) => log.write("warn", text));
  server.setOtherProtocolHandler?.(redis.accept);
  server.setGrpcHandler?.(grpc.handle);
  access.follow(log, server, redis);

  const tick = (): void => {
    node.tick();
    time.onTick();
    parts.notify("onTick");
  };
  // node-cron calls `tick` every second, and `node.tick` sends the pings that are due.
  const ticker = (options.createTicker ?? createCronTicker)(tick);
  parts.add({ stop: () => ticker.stop() });
  if (options.scrub !== undefined) parts.add(createCronSchedule(options.scrub, () => void node.scrub("scheduled")));
  tick();

  let stopped: Promise<void> | undefined;
  return {
    name,
    address,
    url: server.url,
    port: server.port,
    kv: keyspace.copy,
    keys: createClusterKv(keyspace, () => nextTurn()),
    command: (line) => runCommandLine(runner, line),
    ready: gate.opened,
    failed: core.failed,
    left: members.left,
    leave: () => members.leave(undefined),
    tick: () => node.tick(),
    stop: () => (stopped ??= shutDown({ shutdown, parts, node, server, links, storage, mayStop })),
    whyKeepFolder: mayStop.whyKept,
  };
}

/** What Redis clients, HTTP clients and the log get from a full copy, or from a ring. */
function servicesOf({ kv }: Keyspace, admin: RingOperations | undefined, forwarding: Forwarding | undefined) {
  if (admin === undefined || forwarding === undefined)
    return { cluster: STANDALONE, logLineOf: lineOf, http: { ring: ringApiOf(undefined, forwarding), hash: () => kv.hash() } };
  const http = { ring: ringApiOf(admin, forwarding), hash: () => admin.hash() };
  return { cluster: clusterSupportOf(forwarding), logLineOf: partitionedLineOf, http };
}

/** The longest that clients wait for the first round, unless the peer timeout is shorter. Users tend to retry after this time. */
const FIRST_ROUND_MS_MAX = 5_000;

/** Builds what all modes need: the replica, its links to the peers, its driver and its key-value interface. */
function createCore(resources: Resources, options: NodeOptions) {
  const { name, address, log, access, storage, data, time, parts } = resources;
  const { folder, valueBytesMax = VALUE_BYTES_MAX } = options;
  const { clock } = time;
  const replicaOptions = { ...replicaOptionsOf(resources, options), hides: (key: string): boolean => parts.hides(key) };
  const { timeoutMs } = replicaOptions;
  const replica = new Replica(placementOf(data, options), replicaOptions, resources.random, clock.now(), time.time);
  const links = createLinks({ address, timeoutMs, ...access.outgoing, replica, clock, log, limits: data.ring && RING_LINK_LIMITS });
  const node = new Node({
    replica,
    storage,
    transport: links.transport,
    clock,
    defer: (run) => void setImmediate(run),
    later: (afterMs, run) => void setTimeout(run, afterMs),
  });
  const sideOf = (peer: string) => links.sideOf(peer);
  const stores = data.ring && partitionedStores(data.ring.stores);
  const kv = createKv({ node, storage, stores, clock, name, address, valueBytesMax, later, sideOf });
  const round = createFirstRound(replica, Math.min(timeoutMs, FIRST_ROUND_MS_MAX), () => !parts.isStarting);
  const pace = createScrubPace(node);
  parts.add(kv, links, round, pace, access, folder === undefined ? undefined : keepIdentity(folder, replica, log));
  parts.add(createFilling(replica, folder === undefined ? undefined : fillingMarkIn(folder, log)));

  let resolveFailed: (error: Error) => void = () => undefined;
  const failed = new Promise<Error>((resolve) => (resolveFailed = resolve));
  const fail = (cause: Error): void => {
    pace.stop();
    const error = withRecoveryAdvice(folder, cause) as Error;
    log.write("error", `this node has stopped: ${error.message}`);
    resolveFailed(error);
  };
  return { node, kv, links, round, clock, replicaOptions, valueBytesMax, failed, fail, shutdown: new AbortController() };
}

function browsersOf(address: string, { allowOrigins = [], tokenFile, insecure }: NodeOptions): BrowsersOptions {
  return { allowed: allowOrigins, trustsOwnMachine: tokenFile === undefined && insecure !== true, address };
}

function replicaOptionsOf({ name, address, id, peers }: Resources, options: NodeOptions): ReplicaOptions {
  const { pingEveryMs, timeoutMs, join: others = [], cluster, gossipPeers, mqtt, folder } = options;
  const primary = primarySettingsOf(options);
  const joins = others.length > 0;
  const remembered = folder === undefined ? undefined : readMembersFile(folder);
  const memberOptions = { cluster, gossipPeers, joins, expectsOthers: joins || mqtt !== undefined, remembered };
  return {
    ...REPLICA_DEFAULTS,
    ...options.tuning,
    ...definedOf({ pingEveryMs, timeoutMs }),
    name,
    address,
    id,
    peers,
    primary,
    isInMemory: folder === undefined && options.storage === undefined,
    ...memberOptions,
  };
}

/** Saves the node id and the member list for the next start. */
function keepIdentity(folder: string, { members }: Replica, log: Log): NodePart {
  const saveMembers = (): void => writeMembersFile(folder, members.remembered, log);
  return {
    onEvent(event) {
      if (event.kind === "members-changed") saveMembers();
      if (event.kind === "id-renewed")
        writeNodeId(folder, event.id).catch((error: unknown) => log.write("warn", `could not save the new node id: ${String(error)}`));
    },
    // The list may have changed since the last tick.
    close: async () => saveMembers(),
  };
}

function later(work: () => void, ms: number): { cancel(): void } {
  const timer = setTimeout(work, ms);
  return { cancel: () => clearTimeout(timer) };
}

/** Resolved by package name, because this file is at a different depth in the published package. */
const { version: VERSION } = createRequire(import.meta.url)("concord/package.json") as { readonly version: string };
