/**
 * The composition root for production: one node out of storage, store, replica, transport, clock and HTTP server.
 *
 * The order of a start: take the port (a port that is taken is said before anything else is touched), open the data, answer peers, ping
 * them at once, and answer clients when the first round with the peers is over. The order of a stop: refuse new writes, finish those
 * under way and hand them to the peers, let go of the port, close the data.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import type { BrowsersOptions } from "../api/http/browsers.ts";
import { createApp, type RefusedRequest } from "../api/http/app.ts";
import { DEFAULT_HOSTNAME, listenHttp, type HttpServer } from "../net/listener/server.ts";
import { REPLICA_DEFAULTS, VALUE_BYTES_MAX } from "../cluster/config.ts";
import { DEFAULT_DIGEST_KEY } from "../core/data/digest.ts";
import type { EntryKey } from "../core/data/layout.ts";
import { ConcordError } from "../core/errors.ts";
import type { Kv, SeparateWrites } from "../core/interface/kv.ts";
import type { ReplicaEvent } from "../core/interface/output.ts";
import type { Log, Random, Storage } from "../core/ports.ts";
import { Policies } from "../core/policy/names.ts";
import { openBrokerAccess, type BrokerAccess } from "../net/mqtt/link.ts";
import type { Changed } from "../core/store/change.ts";
import { RECENT_DELETIONS_MAX } from "../core/store/recent.ts";
import { openStore } from "../core/store/store-open.ts";
import type { Store } from "../core/store/store.ts";
import { createGrpcDoor } from "../api/grpc/handler.ts";
import { Node } from "../cluster/node/node.ts";
import { createKv } from "../cluster/node/kv.ts";
import { Replica, type ReplicaOptions } from "../cluster/replica/replica.ts";
import { refuseEarly } from "../api/redis/listener.ts";
import { createRedisServer } from "../api/redis/server.ts";
import { runTyped } from "../api/commands/cli-syntax.ts";
import { createSystemClock } from "../runtime/clock.ts";
import { createCronSchedule, createCronTicker } from "../runtime/cron.ts";
import { createLog } from "../runtime/log.ts";
import { createSystemRandom } from "../runtime/random.ts";
import { createAbout, requestsOf } from "./observability/about.ts";
import { openAccess, type NodeAccess } from "./access.ts";
import { attentionOf, attentionOfMembers, SEE_STATUS } from "./observability/attention.ts";
import { createCluster } from "./observability/cluster.ts";
import { createCommands } from "./commands.ts";
import { createFirstRound } from "./first-round.ts";
import { refusedOf, whyNotReady } from "./observability/health.ts";
import { createHistory } from "./observability/history.ts";
import { lineOf, linesOfOpening } from "./observability/log-lines.ts";
import { linkToBroker } from "./broker.ts";
import { createLinks, type Links } from "./links.ts";
import { openNodeTime, type NodeTime } from "./node-time.ts";
import { createMembers } from "./members.ts";
import { readMembersFile, writeMembersFile } from "./members-file.ts";
import { createNodeMetrics } from "./observability/metrics.ts";
import { createObserver } from "./observability/observer.ts";
import { baseUrl, checkOptions, definedOf, isLog, type NodeOptions, type ServeOptions } from "./options.ts";
import { createScrubPace } from "./maintenance/scrub-pace.ts";
import { partServers } from "./peer-listener.ts";
import { Tallies } from "./observability/counters.ts";
import { withWayOut } from "../storage/failure.ts";
import { openDiskStorage, type DiskStorage } from "../storage/disk.ts";
import { createMemoryStorage } from "../storage/memory/memory.ts";
import { readNodeId, writeNodeId } from "../storage/node-id.ts";
import { DATA_FILE } from "../storage/lmdb/probe.ts";
import { withCopies, type CopiedStorage } from "../storage/backup/online-copy.ts";
import { createUpkeep } from "./maintenance/maintenance.ts";

export type { Kv, KvEvent, KvListing, KvOperation, KvReceipt, KvValue, NodeStatus } from "../core/interface/kv.ts";
export { parsePolicyRule, type PolicyRule } from "../core/policy/names.ts";
export type { Log, LogLevel } from "../core/ports.ts";
export type { LogOptions } from "../runtime/log.ts";
export type { ServeOptions } from "./options.ts";

export interface RunningNode {
  readonly name: string;
  /** The base URL under which the peers know this node. */
  readonly address: string;
  /** The base URL at which this machine reaches it. */
  readonly url: string;
  readonly port: number;
  readonly kv: Kv;
  /** Runs a command of Redis as people type it, `HSET user:7 name Ann`, and resolves with its answer as redis-cli shows it. */
  command(line: string): Promise<string>;
  /** Resolves when the first round with the peers is over: clients are answered from then on. */
  readonly ready: Promise<void>;
  /** Resolves, if ever, when the node cannot go on (a failed disk, a broken invariant); it has been logged. `stop` is still to be called. */
  readonly failed: Promise<Error>;
  /**
   * Leaves the cluster: takes no more writes, and waits until another member holds all that this node holds. Resolves with false while that takes
   * longer, with true when it has left; rejects with ConcordError when it cannot.
   */
  leave(): Promise<boolean>;
  /** Resolves, if ever, when it has left, also when somebody else has asked for it. `stop` is still to be called. */
  readonly left: Promise<void>;
  /** What the ticker calls about once a second. */
  tick(): void;
  /** Takes no more writes, finishes what is in flight within a deadline, and lets go of port and folder. Idempotent. */
  stop(): Promise<void>;
}

/** Clients wait this long, or for the timeout of a peer if that is shorter: less than people wait before they try again. */
const FIRST_ROUND_MS_MAX = 5_000;

/** What is in flight when the node stops: a client's write may wait this long for its copies. */
const STOP_DEADLINE_MS = 5_000;

/** A write that has waited in vain until then is still answered. */
const LAST_ANSWER_MS = 1_000;

/** Rejects with ConcordError: `invalid` (an option, a port that is taken), and what the storage refuses with. */
export async function startNode(options: ServeOptions): Promise<RunningNode> {
  checkOptions(options);
  const peers = peersOf(options);
  const access = openAccess(options);
  const listening = listen(options, access.tls);
  listening.catch(() => access.stop());
  const { server, peerPort } = await listening;
  server.offerOthers?.(refuseEarly);
  const scheme = access.tls === undefined ? "http" : "https";
  return startOn({ server, access, peers, address: options.address ?? `${scheme}://localhost:${peerPort}` }, options);
}

/** Throws `invalid`. */
export function peersOf(options: Pick<NodeOptions, "peers" | "join" | "tls">): string[] {
  const { peers, join: others = [] } = options;
  return [...peers.map((peer) => baseUrl(peer, "peer", options)), ...others.map((peer) => baseUrl(peer, "the node to join", options))];
}

/** On one address for everybody, or on one for clients and one for peers. */
async function listen(
  { port, idleMs, hostname = DEFAULT_HOSTNAME, peerPort, peerHostname }: ServeOptions,
  tls: NodeAccess["tls"],
): Promise<{ readonly server: HttpServer; readonly peerPort: number }> {
  const server = await listenHttp({ hostname, port, idleMs, tls });
  if (peerPort === undefined && peerHostname === undefined) return { server, peerPort: server.port };
  try {
    const peers = await listenHttp({ hostname: peerHostname ?? hostname, port: peerPort ?? server.port, idleMs, tls, meter: server.meter });
    return { server: partServers(server, peers), peerPort: peers.port };
  } catch (error) {
    await server.close(0);
    throw error;
  }
}

export interface Ground {
  readonly server: HttpServer;
  readonly access: NodeAccess;
  readonly peers: readonly string[];
  readonly address: string;
}

/** The rest of a start, on a server that is there already. When it fails, the server is closed. */
export async function startOn({ server, access, peers, address: given }: Ground, options: NodeOptions): Promise<RunningNode> {
  let storage: CopiedStorage | undefined;
  let broker: BrokerAccess | undefined;
  try {
    const address = baseUrl(given, "the address", options);
    const name = options.name ?? address.replace(/^https?:\/\//, "");
    const log = isLog(options.log) ? options.log : createLog(name, options.log);
    broker = options.mqtt === undefined ? undefined : await openBrokerAccess(options.mqtt);
    const parts = { name, address, peers, log, access, server, broker, random: createSystemRandom() };
    const { folder } = options;
    const disk = folder === undefined || options.storage !== undefined ? undefined : await openDiskStorage({ folder });
    storage = withCopies(options.storage ?? disk ?? createMemoryStorage());
    const policies = new Policies(options.merge);
    const { random } = parts;
    const id = options.folder === undefined ? undefined : await readNodeId(options.folder, random);
    const storeOptions = { name, digestKey: DEFAULT_DIGEST_KEY, random, recentDeletionsMax: RECENT_DELETIONS_MAX, policies };
    const { store, rebuilt, healed } = await openStore(storage, storeOptions);
    for (const { level, text } of linesOfOpening(rebuilt, healed, store.quarantine.size)) log.write(level, text);
    const time = openNodeTime({ machine: createSystemClock(), folder: options.folder, storage, store, log });
    return compose({ ...parts, id, storage, disk, store, time }, options);
  } catch (error) {
    access.stop();
    await server.close(0);
    await Promise.all([storage?.close(), broker?.embedded?.close()]);
    throw withWayOut(options.folder, error);
  }
}

interface Parts {
  readonly name: string;
  readonly address: string;
  /** The lasting one of the data folder; without a folder one is drawn. */
  readonly id: string | undefined;
  readonly peers: readonly string[];
  readonly log: Log;
  readonly access: NodeAccess;
  readonly server: HttpServer;
  readonly broker: BrokerAccess | undefined;
  readonly time: NodeTime;
  readonly random: Random;
  readonly storage: CopiedStorage;
  /** Undefined in memory. */
  readonly disk: DiskStorage | undefined;
  readonly store: Store;
}

function compose(parts: Parts, options: NodeOptions): RunningNode {
  const { name, address, log, access, server, storage, store, time } = parts;
  const { clock } = time;
  const replicaOptions = replicaOptionsOf(parts, options);
  const replica = new Replica(store, replicaOptions, parts.random, clock.now(), time.time);
  const { timeoutMs } = replicaOptions;
  const observer = createObserver({ replica, clock, kv: () => kv });
  const world = { replica, clock, log, node: () => node, kv: () => clientsKv };
  const broker = linkToBroker({ ...parts, ...world, options, pingEveryMs: replicaOptions.pingEveryMs, timeoutMs });
  const links = createLinks({ address, timeoutMs, ...access.outgoing, ...world, broker });
  const round = createFirstRound(replica, Math.min(timeoutMs, FIRST_ROUND_MS_MAX), () => broker?.hasLookedAround !== false);
  let fail: (error: Error) => void = () => undefined;
  const failed = new Promise<Error>((resolve) => (fail = resolve));

  const tallies = new Tallies();
  const requests = () => requestsOf(server.meter, redis);
  const history = createHistory(clock, requests);
  const onEvent = (event: ReplicaEvent): void => {
    const line = tallies.add(event, performance.now()) ? lineOf(event) : undefined;
    if (line !== undefined) log.write(line.level, line.text);
    kv.onEvent(event);
    pace.onEvent(event);
    observer.onEvent(event);
    history.onEvent(event);
    belonging.onEvent(event);
    if (event.kind === "push-dropped") links.forget(event.peer);
    if (options.folder !== undefined) keepIn(options.folder, event, replica, log);
    if (event.kind !== "members-changed") round.look();
  };
  const onChanges = (changes: readonly Changed[]): void => {
    kv.onChanges(changes);
    if (observer.isOn) observer.onChanged(changes.map(({ key }) => key));
  };
  const onArrivals = (keys: readonly EntryKey[]): void => {
    kv.onArrivals(keys);
    observer.onChanged(keys);
  };
  const pace = createScrubPace(() => node);
  const onFailure = (cause: Error): void => {
    pace.stop();
    const error = withWayOut(options.folder, cause) as Error;
    log.write("error", `this node has stopped: ${error.message}`);
    fail(error);
  };
  const node: Node = new Node(
    {
      replica,
      storage,
      transport: links.transport,
      clock,
      defer: (turn) => void setImmediate(turn),
      later: (afterMs, run) => void setTimeout(run, afterMs),
    },
    {
      onEvent,
      onChanges,
      onArrivals,
      onFailure,
      onPublish: (from, message) => commands.broadcast.receive(from, message),
      messages: observer,
    },
  );
  const valueBytesMax = options.valueBytesMax ?? VALUE_BYTES_MAX;
  const kv = createKv({ node, storage, clock, name, address, valueBytesMax, later, sideOf: (peer) => links.sideOf(peer) });
  const clientsKv = withoutWritesWhen(() => stopping !== undefined, kv);
  const members = () => replica.membership.members();
  const { policies } = store;
  const belonging = createMembers({ name, replica, clock, node: () => node, links });
  const { reserve } = node.reservations;
  const commands = createCommands({ ...parts, kv: clientsKv, reserve, policies, clock, members, later, transport: links.transport });
  links.begin();
  let stopping: Promise<void> | undefined;
  const notReady = () => (stopping === undefined ? whyNotReady(node, round.gate) : "the node is stopping");
  const isReady = () => notReady() === undefined;
  const file = options.folder === undefined ? undefined : join(options.folder, DATA_FILE);
  const ofServer = { server, tallies, redis: () => redis, grpc: () => grpc, broker, certificateUntilMs: () => access.certificateUntilMs };
  const watching = new AbortController();
  const upkeep = createUpkeep({ ...parts, clock, plan: options.backups, stopping: watching.signal, node: () => node });
  const metrics = createNodeMetrics({ ...ofServer, upkeep: upkeep.families, version: VERSION, node, clock, file, isReady });
  const attention = () => [
    ...attentionOf(kv.status()),
    ...attentionOfMembers(replica.members),
    ...access.attention(),
    ...upkeep.attention(),
  ];
  const health = { notReady, attention: () => (attention().length > 0 ? SEE_STATUS : undefined), metrics: () => metrics.text() };
  const others = () => ({
    version: VERSION,
    ready: isReady(),
    refused: refusedOf(server.meter, tallies, store),
    attention: attention(),
    clock: time.about(replica),
    merge: options.merge ?? [],
    ...(broker && { mqtt: broker.view() }),
    ...access.about(),
    ...upkeep.about(),
  });
  const past = { history: () => history.view(replica.membership), slowMs: () => history.slowMs };
  const about = createAbout({ folder: options.folder, requests, ...past, others });
  const status = (withHistory: boolean) => ({ ...kv.status(), ...about(withHistory) });
  const cluster = createCluster({ name, address, replica, clock, links, status });
  const { inbox, takePairs } = links;
  const clients = { kv: clientsKv, policies, log, gate: round.gate, valueBytesMax, stopping: watching.signal };
  const onRefused = (refused: RefusedRequest): void => history.onRefused(refused);
  const reports = { about, health, upkeep, events: observer, cluster, members: belonging, onRefused };
  const guards = { browsers: browsersOf(address, options), access: access.incoming(log) };
  const app = createApp({ ...clients, ...reports, ...guards, meter: server.meter, inbox, takePairs });
  const asRedis = { version: VERSION, port: server.port, isDurable: options.folder !== undefined };
  const redis = createRedisServer({ ...clients, store: commands.runner.store, access: access.connecting(log), about: asRedis });
  // Last: requests that have waited are answered at once.
  server.serve(app, (text) => log.write("warn", text));
  server.offerOthers?.(redis.take);
  const grpc = createGrpcDoor({ ...clients, commands: commands.runner, access: guards.access, meter: server.meter, notReady });
  server.offerCalls?.(grpc.take);
  access.follow(log, server, redis);

  const tick = (): void => {
    node.tick();
    time.onTick();
    history.onTick();
    upkeep.onTick();
    round.look();
  };
  // node-cron calls `tick` every second, and `node.tick` sends the pings that are due.
  const ticker = (options.createTicker ?? createCronTicker)(tick);
  const scrubs = options.scrub === undefined ? undefined : createCronSchedule(options.scrub, () => void node.scrub("scheduled"));
  tick();
  const timers = [ticker, pace, observer, ...(scrubs === undefined ? [] : [scrubs])];
  const keepMembers = () => options.folder !== undefined && writeMembersFile(options.folder, replica.members.remembered, log);
  const closing = { watching, node, access, server, timers, round, links, storage, metrics, keepMembers };
  const { port, url } = server;
  const command = (line: string): Promise<string> => runTyped(commands.runner, line);
  return {
    name,
    address,
    url,
    port,
    kv: clientsKv,
    command,
    ready: round.gate.opened,
    failed,
    left: belonging.left,
    leave: () => belonging.leave(undefined),
    tick: () => node.tick(),
    stop: () => (stopping ??= stop(closing)),
  };
}

function browsersOf(address: string, { allowOrigins = [], tokenFile, insecure }: NodeOptions): BrowsersOptions {
  return { allowed: allowOrigins, trustsOwnMachine: tokenFile === undefined && insecure !== true, address };
}

function replicaOptionsOf({ name, address, id, peers }: Parts, options: NodeOptions): ReplicaOptions {
  const { pingEveryMs, timeoutMs, join: others = [], cluster, gossipPeers, mqtt, folder } = options;
  const joins = others.length > 0;
  const remembered = folder === undefined ? undefined : readMembersFile(folder);
  const ofMembers = { cluster, gossipPeers, joins, expectsOthers: joins || mqtt !== undefined, remembered };
  return { ...REPLICA_DEFAULTS, ...options.tuning, ...definedOf({ pingEveryMs, timeoutMs }), name, address, id, peers, ...ofMembers };
}

/** Who this node is, and whom it knows, for its next start. */
function keepIn(folder: string, event: ReplicaEvent, { members }: Replica, log: Log): void {
  if (event.kind === "members-changed") writeMembersFile(folder, members.remembered, log);
  if (event.kind === "id-renewed")
    writeNodeId(folder, event.id).catch((error: unknown) => log.write("warn", `its new id is not kept: ${String(error)}`));
}

/** While a node finishes what it has taken, it still talks to its peers but takes no more from clients. */
function withoutWritesWhen<K extends Kv & SeparateWrites>(isStopping: () => boolean, kv: K): K {
  const refuse = (): Promise<never> => Promise.reject(new ConcordError("stopping", "this node is stopping; ask another one"));
  return {
    ...kv,
    write: (operations, options) => (isStopping() ? refuse() : kv.write(operations, options)),
    writeEach: (operations) => (isStopping() ? refuse() : kv.writeEach(operations)),
  };
}

interface Closing {
  /** Ends the answers that have no end of their own. */
  readonly watching: Pick<AbortController, "abort">;
  readonly node: Node;
  readonly access: Pick<NodeAccess, "stop">;
  readonly server: HttpServer;
  readonly timers: readonly { stop(): void }[];
  readonly round: { end(): void };
  readonly links: Pick<Links, "isBusy" | "leave" | "close">;
  readonly storage: Storage;
  readonly metrics: { stop(): void };
  /** Writes down what was heard of the members since the last tick. */
  readonly keepMembers: () => void;
}

async function stop(closing: Closing): Promise<void> {
  const { watching, node, access, server, timers, round, links, storage, metrics } = closing;
  const deadlineMs = performance.now() + STOP_DEADLINE_MS;
  round.end();
  watching.abort(new ConcordError("stopping", "the node is stopping"));
  const closed = server.close(STOP_DEADLINE_MS + LAST_ANSWER_MS);
  // Writes that wait for copies, and those that the peers have not been told of yet.
  const isBusy = () => node.backlog.writes > 0 || node.replica.load.pushKeys > 0 || links.isBusy;
  while (node.stopped === undefined && isBusy() && performance.now() < deadlineMs) await pause(LOOK_EVERY_MS);
  for (const timer of timers) timer.stop();
  access.stop();
  await within(deadlineMs, node.stop());
  closing.keepMembers();
  links.leave();
  metrics.stop();
  await closed;
  await links.close();
  await within(deadlineMs, storage.close());
}

/** A disk that hangs must not hang the stop: what it has not finished was never acknowledged. */
async function within(deadlineMs: number, work: Promise<void>): Promise<void> {
  const leftMs = Math.max(DISK_MS_MIN, deadlineMs - performance.now());
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<void>((resolve) => (timer = setTimeout(resolve, leftMs)));
  await Promise.race([work, late]);
  clearTimeout(timer);
}

/** Also past the deadline a disk that works gets the time to finish a batch. */
const DISK_MS_MIN = 1_000;

const LOOK_EVERY_MS = 10;

function later(work: () => void, ms: number): { cancel(): void } {
  const timer = setTimeout(work, ms);
  return { cancel: () => clearTimeout(timer) };
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Found by the package's own name: this file is at another depth in what is published. */
const { version: VERSION } = createRequire(import.meta.url)("concord/package.json") as { readonly version: string };
