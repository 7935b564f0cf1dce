/**
 * The production composition root: builds one node from storage, store, replica, transport, clock and HTTP server.
 *
 * Startup order: bind the port (so a port conflict is reported before any file is touched), open the data, serve peers and ping them, then
 * serve clients once the first round with the peers has finished. Shutdown order: reject new writes, finish the pending ones and push them
 * to the peers, release the port, close the data.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import type { BrowsersOptions } from "../api/http/browsers.ts";
import { createApp, type RejectedRequest } from "../api/http/app.ts";
import { DEFAULT_HOSTNAME, listenHttp, type HttpServer } from "../net/listener/server.ts";
import { REPLICA_DEFAULTS, VALUE_BYTES_MAX } from "../cluster/config.ts";
import { DEFAULT_DIGEST_KEY } from "../core/data/digest.ts";
import type { EntryKey } from "../core/data/layout.ts";
import { ConcordError } from "../core/errors.ts";
import type { Kv } from "../core/interface/kv.ts";
import type { ReplicaEvent } from "../core/interface/output.ts";
import type { Source } from "../core/interface/remote.ts";
import type { Log, Random, Storage } from "../core/ports.ts";
import { createClusterKv, type ClusterKv } from "../core/routing/cluster-kv.ts";
import { Keyspace } from "../core/routing/keyspace.ts";
import { Policies } from "../core/policy/names.ts";
import { openBrokerAccess, type BrokerAccess } from "../net/mqtt/link.ts";
import type { Changed } from "../core/store/change.ts";
import { RECENT_DELETIONS_MAX } from "../core/store/recent.ts";
import { createGrpcEndpoint } from "../api/grpc/handler.ts";
import { Node } from "../cluster/node/node.ts";
import { createKv } from "../cluster/node/kv.ts";
import { Replica, type ReplicaOptions } from "../cluster/replica/replica.ts";
import { rejectWhileLoading } from "../api/redis/listener.ts";
import { createRedisServer } from "../api/redis/server.ts";
import { runCommandLine } from "../api/commands/cli-syntax.ts";
import type { CommandRunner } from "../api/commands/runner.ts";
import { createSystemClock } from "../runtime/clock.ts";
import { createCronSchedule, createCronTicker } from "../runtime/cron.ts";
import { createLog } from "../runtime/log.ts";
import { createSystemRandom } from "../runtime/random.ts";
import { createAbout, requestsOf, type AboutDeps } from "./observability/about.ts";
import { openAccess, type NodeAccess } from "./access.ts";
import { createAgreedKeys, planAgreedKeys, type AgreedPlan } from "./agreed-keys.ts";
import { createAgreement, planAgreement, REFUSING_INBOX } from "./agreement.ts";
import type { Backend } from "../agree/member/backend.ts";
import { attentionOf, attentionOfMembers, SEE_STATUS } from "./observability/attention.ts";
import { agreementMetrics } from "./observability/agreement-metrics.ts";
import { createCluster } from "./observability/cluster.ts";
import { createCommands } from "./commands.ts";
import { createFirstRound } from "./first-round.ts";
import { forwardingOf, type Forwarding } from "./forwarding/forwarding.ts";
import { refusedOf, notReadyReason } from "./observability/health.ts";
import { createHistory, type History } from "./observability/history.ts";
import { lineOf } from "./observability/log-lines.ts";
import { linkToBroker } from "./broker.ts";
import { createLinks, type Links } from "./links.ts";
import { openNodeTime, type NodeTime } from "./node-time.ts";
import { createMembers } from "./members.ts";
import { readMembersFile, writeMembersFile } from "./members-file.ts";
import { createNodeMetrics, type MetricsDeps } from "./observability/metrics.ts";
import { createObserver } from "./observability/observer.ts";
import { baseUrl, checkOptions, definedOf, isLog, type NodeOptions, type ServeOptions } from "./options.ts";
import { openData, placementOf, type NodeData } from "./ring/open-data.ts";
import { ringOperationsOf } from "./ring/operations.ts";
import { createScrubPace } from "./maintenance/scrub-pace.ts";
import { combineListeners } from "./peer-listener.ts";
import { EventCounters } from "./observability/counters.ts";
import { withRecoveryAdvice } from "../storage/failure.ts";
import { openDiskStorage, type DiskStorage } from "../storage/disk.ts";
import { createMemoryStorage } from "../storage/memory/memory.ts";
import { readNodeId, writeNodeId } from "../storage/node-id.ts";
import { DATA_FILE } from "../storage/lmdb/probe.ts";
import { withCopies, type CopiedStorage } from "../storage/backup/online-copy.ts";
import { createMaintenance, type NodeMaintenance } from "./maintenance/maintenance.ts";

export type { Kv, KvEvent, KvListing, KvOperation, KvReceipt, KvValue, NodeStatus } from "../core/interface/kv.ts";
export { parsePolicyRule, type PolicyRule } from "../core/policy/names.ts";
export type { Log, LogLevel } from "../core/ports.ts";
export type { LogOptions } from "../runtime/log.ts";
export type { AgreeOptions } from "../agree/member/options.ts";
export type { ServeOptions } from "./options.ts";

export interface RunningNode {
  readonly name: string;
  /** The base URL under which the peers know this node. */
  readonly address: string;
  /** The base URL for clients on this machine. */
  readonly url: string;
  readonly port: number;
  /** The keys that this node stores. Reads are synchronous, and throw `elsewhere` for an agreed key or a key on another node of the ring. */
  readonly kv: Kv;
  /** Every key of the cluster, wherever it is stored. */
  readonly keys: ClusterKv;
  /** Runs a Redis command line such as `HSET user:7 name Ann`. Resolves with the reply, formatted as redis-cli prints it. */
  command(line: string): Promise<string>;
  /** Resolves when the first round with the peers has finished. The node serves clients from then on. */
  readonly ready: Promise<void>;
  /** Resolves on a fatal error (a failed disk, a broken invariant), which is already logged. The caller must still call `stop`. */
  readonly failed: Promise<Error>;
  /**
   * Leaves the cluster: rejects new writes and waits until another member holds all of this node's data. Resolves with true once the node
   * has left, or with false if leaving is still in progress. Rejects with ConcordError if the node cannot leave.
   */
  leave(): Promise<boolean>;
  /** Resolves when the node has left the cluster, regardless of who requested it. The caller must still call `stop`. */
  readonly left: Promise<void>;
  /** Runs the periodic work. The ticker calls this about once a second. */
  tick(): void;
  /** Rejects new writes, finishes pending work within a deadline, and releases the port and the data folder. Idempotent. */
  stop(): Promise<void>;
}

/** The longest that clients wait for the first round, unless the peer timeout is shorter. Users tend to retry after this time. */
const FIRST_ROUND_MS_MAX = 5_000;

/** How long a pending write may wait for its copies during shutdown. */
const STOP_DEADLINE_MS = 5_000;

/** Extra time to send the response to a write that reached the shutdown deadline. */
const LAST_RESPONSE_MS = 1_000;

/** Rejects with ConcordError: `invalid` for a bad option or a port in use, or any error from opening the storage. */
export async function startNode(options: ServeOptions): Promise<RunningNode> {
  checkOptions(options);
  const peers = peersOf(options);
  const access = openAccess(options);
  const listening = listen(options, access.tls);
  listening.catch(() => access.stop());
  const { server, peerPort } = await listening;
  server.setOtherProtocolHandler?.(rejectWhileLoading);
  const scheme = access.tls === undefined ? "http" : "https";
  return startOn({ server, access, peers, address: options.address ?? `${scheme}://localhost:${peerPort}` }, options);
}

/** Throws `invalid` if an address in `peers` or `join` is not valid. */
export function peersOf(options: Pick<NodeOptions, "peers" | "join" | "tls">): string[] {
  const { peers, join: others = [] } = options;
  return [...peers.map((peer) => baseUrl(peer, "peer", options)), ...others.map((peer) => baseUrl(peer, "the node to join", options))];
}

/** Binds one address for all traffic, or one for clients and one for peers. */
async function listen(
  { port, idleMs, hostname = DEFAULT_HOSTNAME, peerPort, peerHostname }: ServeOptions,
  tls: NodeAccess["tls"],
): Promise<{ readonly server: HttpServer; readonly peerPort: number }> {
  const server = await listenHttp({ hostname, port, idleMs, tls });
  if (peerPort === undefined && peerHostname === undefined) return { server, peerPort: server.port };
  try {
    const peers = await listenHttp({ hostname: peerHostname ?? hostname, port: peerPort ?? server.port, idleMs, tls, meter: server.meter });
    return { server: combineListeners(server, peers), peerPort: peers.port };
  } catch (error) {
    await server.close(0);
    throw error;
  }
}

export interface StartContext {
  readonly server: HttpServer;
  readonly access: NodeAccess;
  readonly peers: readonly string[];
  readonly address: string;
}

/** Completes the startup on a server that is already listening. Closes the server on failure. */
export async function startOn({ server, access, peers, address: given }: StartContext, options: NodeOptions): Promise<RunningNode> {
  let storage: CopiedStorage | undefined;
  let broker: BrokerAccess | undefined;
  try {
    const address = baseUrl(given, "the address", options);
    const name = options.name ?? address.replace(/^https?:\/\//, "");
    const log = isLog(options.log) ? options.log : createLog(name, options.log);
    const agreedPlan = await planAgreedKeys(options, peers, address);
    const openBackend = await planAgreement(options);
    broker = options.mqtt === undefined ? undefined : await openBrokerAccess(options.mqtt);
    const parts = { name, address, peers, log, access, server, broker, random: createSystemRandom() };
    const { folder } = options;
    const disk = folder === undefined || options.storage !== undefined ? undefined : await openDiskStorage({ folder });
    storage = withCopies(options.storage ?? disk ?? createMemoryStorage());
    const policies = new Policies(options.merge);
    const { random } = parts;
    const id = options.folder === undefined ? undefined : await readNodeId(options.folder, random);
    const storeOptions = { name, digestKey: DEFAULT_DIGEST_KEY, random, recentDeletionsMax: RECENT_DELETIONS_MAX, policies };
    const data = await openData({ storage, disk, log, storeOptions }, options);
    const time = openNodeTime({ machine: createSystemClock(), folder: options.folder, ...data, log });
    const backend = await openBackend?.({ address, log, keys: access.outgoing.keys });
    return await compose({ ...parts, agreedPlan, backend, id, storage, disk, data, policies, time }, options);
  } catch (error) {
    access.stop();
    await server.close(0);
    await Promise.all([storage?.close(), broker?.embedded?.close()]);
    throw withRecoveryAdvice(options.folder, error);
  }
}

interface Parts {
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

async function compose(parts: Parts, options: NodeOptions): Promise<RunningNode> {
  const { name, address, log, access, server, storage, time } = parts;
  const { clock } = time;
  let stopping: Promise<void> | undefined;
  const shutdown = new AbortController();
  const requests = () => requestsOf(server.meter, redis);
  const history = createHistory(clock, requests);
  const core = createCore(parts, options, history, shutdown.signal);
  const { node, round, links, members, ring } = core;
  const notReady = () => (stopping === undefined ? notReadyReason(node, round.gate) : "the node is stopping");
  const clusterRows = ring && (() => ring.backupRows());
  const maintenance = createMaintenance({
    agreedRows: core.agreed.backupRows,
    ...parts,
    clusterRows,
    clock,
    plan: options.backups,
    stopping: shutdown.signal,
    node: () => node,
  });
  const { metrics, ...reports } = createReports(parts, options, core, {
    history,
    maintenance,
    requests,
    notReady,
    redis: () => redis,
    grpc: () => grpc,
  });
  const { app, redis, grpc } = createHandlers(parts, options, core, { reports, notReady, stopping: shutdown.signal });

  await core.agreed.start(round.gate.opened);

  // Everything must exist before this call, because it dispatches the queued requests immediately.
  server.serve(app, (text) => log.write("warn", text));
  server.setOtherProtocolHandler?.(redis.accept);
  server.setGrpcHandler?.(grpc.handle);
  access.follow(log, server, redis);

  const tick = (): void => {
    node.tick();
    time.onTick();
    history.onTick();
    maintenance.onTick();
    core.agreed.checkPeers();
    ring?.onTick();
    round.check();
  };
  // node-cron calls `tick` every second, and `node.tick` sends the pings that are due.
  const ticker = (options.createTicker ?? createCronTicker)(tick);
  const scrubs = options.scrub === undefined ? undefined : createCronSchedule(options.scrub, () => void node.scrub("scheduled"));
  tick();
  const timers = [ticker, core.agreed, core.pace, core.observer, ...(scrubs === undefined ? [] : [scrubs])];
  const saveMembers = () => options.folder !== undefined && writeMembersFile(options.folder, node.replica.members.remembered, log);
  const closing = { shutdown, node, access, server, timers, round, links, storage, metrics, saveMembers, agreement: core.agreement };
  return {
    name,
    address,
    url: server.url,
    port: server.port,
    kv: core.clientsKv,
    keys: createClusterKv(core.keyspace, () => new Promise((resolve) => setImmediate(resolve))),
    command: (line) => runCommandLine(core.commands.runner, line),
    ready: round.gate.opened,
    failed: core.failed,
    left: members.left,
    leave: () => members.leave(undefined),
    tick: () => node.tick(),
    stop: () => (stopping ??= stop({ ...closing, forwarding: core.forwarding })),
  };
}

type Core = ReturnType<typeof createCore>;

/** Builds the replica, its driver, its links to the peers and the key-value API, and routes the replica's events. */
function createCore(parts: Parts, options: NodeOptions, history: History, stopping: AbortSignal) {
  const { name, address, log, access, storage, data, policies, time } = parts;
  const { clock } = time;
  const replicaOptions = { ...replicaOptionsOf(parts, options), hides: (key: string): boolean => agreed.hides(key) };
  const replica = new Replica(placementOf(data, options), replicaOptions, parts.random, clock.now(), time.time);
  const { timeoutMs, pingEveryMs } = replicaOptions;
  const observer = createObserver({ replica, clock, kv: () => kv, agreed: () => agreement && { agreement, router: agreed.router } });
  const shared = { replica, clock, log, node: () => node, kv: () => clientsKv, keyspace: () => keyspace };
  const broker = linkToBroker({ ...parts, ...shared, options, pingEveryMs, timeoutMs });
  const links = createLinks({ address, timeoutMs, ...access.outgoing, ...shared, broker, isPartitioned: data.ring !== undefined });
  const allAreKnown = () => broker?.isDiscoveryDone !== false;
  const round = createFirstRound(replica, Math.min(timeoutMs, FIRST_ROUND_MS_MAX), () => allAreKnown() && agreement?.isStarting !== true);
  const agreement = options.agree && createAgreement({ ...parts, ...shared, allAreKnown, onRound: () => round.check() });
  const pace = createScrubPace(() => node);
  const counters = new EventCounters();
  let fail: (error: Error) => void = () => undefined;
  const failed = new Promise<Error>((resolve) => (fail = resolve));

  const onEvent = (event: ReplicaEvent): void => {
    const line = counters.add(event, performance.now()) ? lineOf(event, data.ring !== undefined) : undefined;
    if (line !== undefined) log.write(line.level, line.text);
    for (const listener of [kv, pace, observer, history, members, forwarding]) listener?.onEvent(event);
    if (event.kind === "push-dropped") links.forget(event.peer);
    if (options.folder !== undefined) saveIdentity(options.folder, event, replica, log);
    if (event.kind !== "members-changed") round.check();
  };
  const onChanges = (changes: readonly Changed[]): void => {
    kv.onChanges(changes);
    if (observer.isOn) observer.onChanged(changes.map(({ key }) => key));
  };
  const onArrivals = (keys: readonly EntryKey[]): void => {
    kv.onArrivals(keys);
    observer.onChanged(keys);
  };
  const onFailure = (cause: Error): void => {
    pace.stop();
    const error = withRecoveryAdvice(options.folder, cause) as Error;
    log.write("error", `this node has stopped: ${error.message}`);
    fail(error);
  };
  const { transport } = links;
  const node: Node = new Node(
    { replica, storage, transport, clock, defer: (run) => void setImmediate(run), later: (afterMs, run) => void setTimeout(run, afterMs) },
    { onEvent, onChanges, onArrivals, onFailure, onPublish: (from, sent) => commands.broadcast.receive(from, sent), messages: observer },
  );
  const valueBytesMax = options.valueBytesMax ?? VALUE_BYTES_MAX;
  const kv = createKv({
    node,
    storage,
    partitions: data.ring?.stores,
    clock,
    name,
    address,
    valueBytesMax,
    later,
    sideOf: (peer) => links.sideOf(peer),
  });
  const answering = { local: (): Source => keyspace.sources.local, runner: (): CommandRunner => commands.runner };
  const forwarding = forwardingOf({ ...parts, ...answering, node, kv, gate: round.gate }, options);
  const agreed = createAgreedKeys({ ...parts, agreement, replica, kv, forwarding, clock, valueBytesMax, fail: onFailure }, options);
  const routers = [options.router, agreed.router, forwarding?.router].filter((router) => router !== undefined);
  const keyspace = new Keyspace(kv, routers, stopping);
  const clientsKv = keyspace.kv;
  const members = createMembers({ name, replica, clock, node: () => node, links, agreement });
  const { reserve } = node.reservations;
  const forCommands = {
    keyspace,
    reserve,
    replication: node.replication,
    policies,
    members: () => replica.membership.members(),
  };
  const commands = createCommands({ ...parts, ...forCommands, clock, later, transport });
  links.begin();
  return {
    node,
    kv,
    agreement,
    agreed,
    clientsKv,
    keyspace,
    forwarding,
    valueBytesMax,
    links,
    broker,
    round,
    pace,
    counters,
    observer,
    members,
    commands,
    ring: ringOperationsOf({ ...parts, node, clock, links }),
    failed,
  };
}

interface ReportSources extends Pick<MetricsDeps, "redis" | "grpc"> {
  readonly history: History;
  readonly maintenance: NodeMaintenance;
  readonly requests: AboutDeps["requests"];
  readonly notReady: () => string | undefined;
}

/** Builds what the operator routes serve: status, health, metrics, events and the cluster view. */
function createReports(parts: Parts, options: NodeOptions, core: Core, sources: ReportSources) {
  const { name, address, access, server, time } = parts;
  const { node, kv, links, broker, counters, observer, members } = core;
  const { history, maintenance, requests, notReady, redis, grpc } = sources;
  const { clock } = time;
  const { replica } = node;
  const isReady = () => notReady() === undefined;
  const file = options.folder === undefined ? undefined : join(options.folder, DATA_FILE);
  const network = { server, counters, redis, grpc, broker, certificateUntilMs: () => access.certificateUntilMs };
  const families = [...maintenance.families, ...agreementMetrics(core.agreement), ...(core.ring?.families ?? [])];
  const metrics = createNodeMetrics({ ...network, stores: kv.stores, maintenance: families, version: VERSION, node, clock, file, isReady });
  const attention = () => [
    ...attentionOf(kv.status()),
    ...attentionOfMembers(replica.members),
    ...access.attention(),
    ...(core.agreement?.attention() ?? []),
    ...(core.ring?.attention() ?? []),
    ...core.agreed.attention(),
    ...maintenance.attention(),
  ];
  const health = { notReady, attention: () => (attention().length > 0 ? SEE_STATUS : undefined), metrics: () => metrics.text() };
  const others = () => ({
    version: VERSION,
    ready: isReady(),
    refused: refusedOf(server.meter, counters, kv.stores.all()),
    attention: attention(),
    clock: time.about(replica),
    merge: options.merge ?? [],
    ...(broker && { mqtt: broker.view() }),
    ...(core.agreement && { agreement: core.agreement.view() }),
    ...(core.ring?.about() ?? { keysHere: kv.status().keys }),
    ...core.agreed.about(),
    ...access.about(),
    ...maintenance.about(),
  });
  const recent = { history: () => history.view(replica.membership), slowMs: () => history.slowMs };
  const about = createAbout({ folder: options.folder, requests, ...recent, others });
  const status = (withHistory: boolean) => ({ ...kv.status(), ...about(withHistory) });
  const cluster = createCluster({ name, address, replica, clock, links, status });
  const onRejected = (request: RejectedRequest): void => history.onRefused(request);
  return { metrics, about, health, maintenance, events: observer, cluster, members, onRejected };
}

interface HandlerDeps {
  readonly reports: Omit<ReturnType<typeof createReports>, "metrics">;
  readonly notReady: () => string | undefined;
  readonly stopping: AbortSignal;
}

/** Builds the protocol handlers for HTTP, Redis and gRPC. */
function createHandlers(parts: Parts, options: NodeOptions, core: Core, { reports, notReady, stopping }: HandlerDeps) {
  const { address, log, access, server, policies } = parts;
  const { clientsKv, round, valueBytesMax, commands } = core;
  const { takePairs } = core.links;
  const inbox = core.agreed.isAlone ? REFUSING_INBOX : core.links.inbox;
  const clients = { kv: clientsKv, keyspace: core.keyspace, policies, log, gate: round.gate, valueBytesMax, stopping };
  const guards = { browsers: browsersOf(address, options), access: access.incoming(log) };
  const app = createApp({
    ...clients,
    ...reports,
    ...guards,
    meter: server.meter,
    inbox,
    takePairs,
    ring: core.ring,
    forwarding: core.forwarding,
  });
  const about = { version: VERSION, port: server.port, isDurable: options.folder !== undefined, ring: core.forwarding };
  const redis = createRedisServer({ ...clients, store: commands.runner.store, access: access.connecting(log), about });
  const calls = { commands: commands.runner, clusterpb: options.clusterpb };
  const grpc = createGrpcEndpoint({ ...clients, ...calls, access: guards.access, meter: server.meter, notReady });
  return { app, redis, grpc };
}

function browsersOf(address: string, { allowOrigins = [], tokenFile, insecure }: NodeOptions): BrowsersOptions {
  return { allowed: allowOrigins, trustsOwnMachine: tokenFile === undefined && insecure !== true, address };
}

function replicaOptionsOf({ name, address, id, peers }: Parts, options: NodeOptions): ReplicaOptions {
  const { pingEveryMs, timeoutMs, join: others = [], cluster, gossipPeers, mqtt, folder } = options;
  const joins = others.length > 0;
  const remembered = folder === undefined ? undefined : readMembersFile(folder);
  const memberOptions = { cluster, gossipPeers, joins, expectsOthers: joins || mqtt !== undefined, remembered };
  return { ...REPLICA_DEFAULTS, ...options.tuning, ...definedOf({ pingEveryMs, timeoutMs }), name, address, id, peers, ...memberOptions };
}

/** Saves the node id and the member list for the next start whenever they change. */
function saveIdentity(folder: string, event: ReplicaEvent, { members }: Replica, log: Log): void {
  if (event.kind === "members-changed") writeMembersFile(folder, members.remembered, log);
  if (event.kind === "id-renewed")
    writeNodeId(folder, event.id).catch((error: unknown) => log.write("warn", `could not save the new node id: ${String(error)}`));
}

interface Closing {
  /** Ends the open-ended responses, such as watch streams. */
  readonly shutdown: Pick<AbortController, "abort">;
  readonly node: Node;
  readonly access: Pick<NodeAccess, "stop">;
  readonly server: HttpServer;
  readonly timers: readonly { stop(): void }[];
  readonly round: { end(): void };
  readonly links: Pick<Links, "isBusy" | "leave" | "close">;
  readonly storage: Storage;
  readonly metrics: { stop(): void };
  /** Saves the member list, which may have changed since the last tick. */
  readonly saveMembers: () => void;
  readonly agreement: { stop(): Promise<void> } | undefined;
  readonly forwarding: Forwarding | undefined;
}

async function stop(closing: Closing): Promise<void> {
  const { shutdown, node, access, server, timers, round, links, storage, metrics } = closing;
  const deadlineMs = performance.now() + STOP_DEADLINE_MS;
  round.end();
  shutdown.abort(new ConcordError("stopping", "the node is stopping"));
  closing.forwarding?.stop();
  const closed = server.close(STOP_DEADLINE_MS + LAST_RESPONSE_MS);
  // Wait for writes that need more copies, and for writes that have not been pushed to the peers.
  const isBusy = () => node.backlog.writes > 0 || node.replica.load.pushKeys > 0 || links.isBusy;
  while (node.stopped === undefined && isBusy() && performance.now() < deadlineMs) await pause(POLL_EVERY_MS);
  for (const timer of timers) timer.stop();
  access.stop();
  await within(deadlineMs, node.stop());
  closing.saveMembers();
  links.leave();
  metrics.stop();
  await closed;
  await closing.agreement?.stop();
  await Promise.all([links.close(), closing.forwarding?.close()]);
  await within(deadlineMs, storage.close());
}

/** Waits for `work` until the deadline, so that a hung disk cannot block shutdown. Unfinished writes were never acknowledged. */
async function within(deadlineMs: number, work: Promise<void>): Promise<void> {
  const leftMs = Math.max(DISK_MS_MIN, deadlineMs - performance.now());
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<void>((resolve) => (timer = setTimeout(resolve, leftMs)));
  await Promise.race([work, late]);
  clearTimeout(timer);
}

/** The minimum wait, even after the deadline, so that a healthy disk can finish its batch. */
const DISK_MS_MIN = 1_000;

const POLL_EVERY_MS = 10;

function later(work: () => void, ms: number): { cancel(): void } {
  const timer = setTimeout(work, ms);
  return { cancel: () => clearTimeout(timer) };
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Resolved by package name, because this file is at a different depth in the published package. */
const { version: VERSION } = createRequire(import.meta.url)("concord/package.json") as { readonly version: string };
