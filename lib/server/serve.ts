/**
 * Starts a node: opens its port, storage and other resources, from which assemble.ts builds the node.
 *
 * Startup order: bind the port (so a port conflict is reported before any file is touched), open the data, serve peers and ping them, then
 * serve clients once the first round with the peers has finished.
 */
import { rejectWhileLoading } from "../api/redis/listener.ts";
import { DEFAULT_DIGEST_KEY } from "../core/data/digest.ts";
import { Policies } from "../core/policy/names.ts";
import { RECENT_DELETIONS_MAX } from "../core/store/recent.ts";
import type { BrokerAccess } from "../net/mqtt/link.ts";
import { createSystemClock } from "../runtime/clock.ts";
import { createLog } from "../runtime/log.ts";
import { createSystemRandom } from "../runtime/random.ts";
import { withCopies, type CopiedStorage } from "../storage/backup/online-copy.ts";
import { featuresOf } from "../storage/folder.ts";
import { openDiskStorage } from "../storage/disk.ts";
import { withRecoveryAdvice } from "../storage/failure.ts";
import { createMemoryStorage } from "../storage/memory/memory.ts";
import { openAccess, type NodeAccess } from "./access.ts";
import { planAgreedKeys } from "./agreed/keys.ts";
import { assemble } from "./assemble.ts";
import { openNodeId } from "./identity.ts";
import { listen, type Listeners } from "./listeners.ts";
import { revokeMayDelete } from "./maintenance/may-stop.ts";
import { readMembersFile } from "./members-file.ts";
import { loadModes, openData } from "./modes.ts";
import { openNodeTime } from "./node-time.ts";
import { baseUrl, checkOptions, isLog, type NodeOptions, type ServeOptions } from "./options.ts";
import { NodeParts } from "./parts.ts";
import { checkSentinelPort } from "./primary/voter-options.ts";
import { dropVoters, openVoters } from "./primary/voters.ts";
import type { RunningNode } from "./running-node.ts";
import { stopwatch } from "../runtime/clock.ts";

export type { Kv, KvEvent, KvListing, KvOperation, KvReceipt, KvValue, NodeStatus } from "../core/interface/kv.ts";
export { parsePolicyRule, type PolicyRule } from "../core/policy/names.ts";
export type { Log, LogLevel } from "../core/ports.ts";
export type { LogOptions } from "../runtime/log.ts";
export type { AgreeOptions } from "../agree/member/options.ts";
export type { ServeOptions } from "./options.ts";
export type { RunningNode } from "./running-node.ts";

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
  const node = await startOn({ server, access, peers, address: options.address ?? `${scheme}://localhost:${peerPort}` }, options);
  return { ...node, sentinelPort: server.sentinelPort };
}

/** Throws `invalid` if an address in `peers` or `join` is not valid. */
export function peersOf(options: Pick<NodeOptions, "peers" | "join" | "tls">): string[] {
  const { peers, join: others = [] } = options;
  return [...peers.map((peer) => baseUrl(peer, "peer", options)), ...others.map((peer) => baseUrl(peer, "the node to join", options))];
}

export interface StartContext {
  readonly server: Listeners;
  readonly access: NodeAccess;
  readonly peers: readonly string[];
  readonly address: string;
  /** The cluster time stands still here, so that nothing expires. Only for reading a backup. */
  readonly frozenMs?: number | undefined;
}

/** Completes the startup on a server that is already listening. Closes the server on failure. */
export async function startOn(
  { server, access, peers, address: given, frozenMs }: StartContext,
  options: NodeOptions,
): Promise<RunningNode> {
  let storage: CopiedStorage | undefined;
  let broker: BrokerAccess | undefined;
  const parts = new NodeParts();
  try {
    const address = baseUrl(given, "the address", options);
    const name = options.name ?? address.replace(/^https?:\/\//, "");
    const log = isLog(options.log) ? options.log : createLog(name, options.log);
    const agreedPlan = await planAgreedKeys(options, peers, address);
    const openBackend = options.agree && (await (await import("./agreed/mode.ts")).planAgreement(options.agree, options));
    if (options.mqtt !== undefined) broker = await (await import("./mqtt/mode.ts")).openBrokerAccess(options.mqtt);
    const resources = { parts, name, address, peers, log, access, server, broker, random: createSystemRandom() };
    const { folder } = options;
    const disk = folder === undefined || options.storage !== undefined ? undefined : await openDiskStorage({ folder, log });
    storage = withCopies(options.storage ?? disk ?? createMemoryStorage());
    if (folder !== undefined) await revokeMayDelete(folder);
    const hasFolder = folder !== undefined && disk !== undefined;
    const dropped = hasFolder && options.voters?.length === 0 ? await dropVoters(folder, log) : undefined;
    const voters = hasFolder && options.voters?.length !== 0 ? await openVoters(folder, storage, options, log) : undefined;
    const policies = new Policies(options.merge);
    const { random } = resources;
    const storeOptions = { name, digestKey: DEFAULT_DIGEST_KEY, random, recentDeletionsMax: RECENT_DELETIONS_MAX, policies, stopwatch };
    const data = await openData(
      {
        storage,
        disk,
        log,
        storeOptions: { ...storeOptions, ...(disk === undefined && IN_MEMORY), ...(await voters?.storeOptions(storage)) },
      },
      options,
    );
    const remembered = folder === undefined ? undefined : readMembersFile(folder)?.primaryName;
    const primary = voters === undefined ? (options.primary ?? remembered) : options.primary || true;
    if (server.sentinelPort !== undefined) checkSentinelPort(Boolean(primary), data.ring !== undefined);
    const id = await openNodeId(options, !primary && data.ring === undefined, random, log);
    const settled = { ...options, primary };
    const modes = await loadModes(data, settled);
    const time = openNodeTime({ machine: createSystemClock(), folder: options.folder, frozenMs, ...data, log });
    const backend = await openBackend?.({ address, log, keys: access.outgoing.keys });
    const isLevelBehind = !hasFolder || !(await featuresOf(folder)).isLevelCurrent;
    const opened = { agreedPlan, backend, id, storage, disk, data, policies, time, voters, dropped, modes, isLevelBehind };
    return await assemble({ ...resources, ...opened }, settled);
  } catch (error) {
    access.stop();
    parts.notify("drain");
    parts.notify("stop");
    await Promise.allSettled([server.close(0), parts.close()]);
    await Promise.allSettled([storage?.close(), broker?.embedded?.close()]);
    throw withRecoveryAdvice(options.folder, error);
  }
}

/** In a node without a disk, the names of deleted keys then take about 15 MB. */
const IN_MEMORY = { storedDeletionsMax: 100_000 };
