/** Connects a node to its agreed keys (lib/agree/keys), and keeps a node without etcd from serving them beside other nodes. */
import { backupRows } from "../../agree/keys/backup.ts";
import { EtcdKv } from "../../agree/keys/etcd-kv.ts";
import { HiddenKeys, storedUnder } from "../../agree/keys/hidden.ts";
import { KeyCount } from "../../agree/keys/key-count.ts";
import { isUnderAny, parsePrefixReport } from "../../agree/keys/prefix-rules.ts";
import { Prefixes } from "../../agree/keys/prefixes.ts";
import { createAgreedRouter, type OrdinaryKeys } from "../../agree/keys/router.ts";
import type { EtcdClient } from "../../agree/client/client.ts";
import { findProgram } from "../../agree/member/program.ts";
import { parseReport } from "../../agree/member/report.ts";
import { whyNoMajority } from "../../agree/member/view.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import { ConcordError } from "../../core/errors.ts";
import type { LocalKv } from "../../core/interface/operation.ts";
import type { Clock, Log, StorageChange } from "../../core/ports.ts";
import { loadRestored, readAgreedFolder, savePrefixes, type AgreedFolder } from "./folder.ts";
import type { Agreement } from "./agreement.ts";
import { readMembersFile } from "../members-file.ts";
import type { NodeOptions } from "../options.ts";
import type { NodePart } from "../parts.ts";

export interface AgreedPlan extends AgreedFolder {
  /** All prefixes known at the start. */
  readonly prefixes: readonly string[];
  /** The data folder lists other members. */
  readonly hasMet: boolean;
}

export interface AgreedKeys extends NodePart {
  /** The node serves agreed keys from its own store, so a second node would grant the same locks. */
  readonly isAlone: boolean;
  readonly backupRows?: () => AsyncIterable<readonly StorageChange[]>;
}

export interface AgreedKeysDeps {
  readonly agreedPlan: AgreedPlan;
  readonly agreement: Agreement | undefined;
  readonly name: string;
  readonly replica: Replica;
  /** The node's own store, without routing. */
  readonly kv: LocalKv;
  readonly stored: OrdinaryKeys;
  readonly clock: Clock;
  readonly log: Log;
  readonly valueBytesMax: number;
  /** Stops the node. */
  readonly fail: (error: Error) => void;
}

const SYNC_EVERY_MS = 250;
/** A prefix is normally pending for less than this while the nodes start. */
const GRACE_MS = 5_000;
/** Pings carry all prefixes. */
const PREFIX_BYTES_MAX = 100;
const NOT_READY = "this node is new, and cannot serve agreed keys yet; see concord status";
const ADD_AGREE = "start every node with --agree, which runs etcd (apt-get install etcd-server), or with --agree=URL of an existing etcd";

/** Checks what can be checked before any file is created. Rejects with `invalid`. */
export async function planAgreedKeys(options: NodeOptions, peers: readonly string[], address: string): Promise<AgreedPlan> {
  const { merge = [], folder, agree, mqtt } = options;
  const inFolder = await readAgreedFolder(folder);
  const given = merge.filter(({ policy }) => policy === "agreed").map(({ prefix }) => prefix);
  const prefixes = [...new Set([...given, ...inFolder.stored, ...inFolder.restored])];
  if (given.some((prefix) => Buffer.byteLength(prefix) > PREFIX_BYTES_MAX))
    throw invalid(`an agreed prefix can have at most ${PREFIX_BYTES_MAX} bytes`);
  const inner = merge.find(({ prefix, policy }) => policy !== "agreed" && isUnderAny(prefixes, prefix));
  if (inner !== undefined) {
    const outer = prefixes.find((prefix) => inner.prefix.startsWith(prefix));
    throw invalid(`all keys under ${JSON.stringify(outer)} are agreed, and stay so: remove the rule ${inner.prefix}=${inner.policy}`);
  }
  const hasEtcd = agree !== undefined && ((agree.endpoints ?? agree.program) !== undefined || findProgram("etcd") !== undefined);
  const hasMet = folder !== undefined && readMembersFile(folder)?.members.some(({ belongs }) => belongs === "here") === true;
  const plan = { ...inFolder, prefixes, hasMet };
  if (hasEtcd || prefixes.length === 0) return plan;
  const [stored] = inFolder.stored;
  if (stored !== undefined) {
    const afresh = "For a new cluster, choose another folder with --data=DIR";
    throw invalid(`this node's cluster keeps the keys under ${JSON.stringify(stored)} in etcd: ${ADD_AGREE}. ${afresh}`);
  }
  // With --agree, the message about the missing program is more precise.
  if (agree !== undefined || (peers.every((peer) => peer === address) && mqtt === undefined && !hasMet)) return plan;
  throw invalid(`keys under ${JSON.stringify(prefixes[0])} are agreed, which on several nodes needs etcd: ${ADD_AGREE}`);
}

export function createAgreedKeys(deps: AgreedKeysDeps, options: NodeOptions): AgreedKeys {
  const { agreement } = deps;
  return agreement?.client === undefined ? withoutEtcd(deps, options) : withEtcd(deps, options, agreement, agreement.client);
}

function withoutEtcd({ agreedPlan, agreement, replica, kv, clock, fail }: AgreedKeysDeps, { folder }: NodeOptions): AgreedKeys {
  let hasFailed = false;
  // A prefix cannot become active without its members, so this only stops a node that joins later or has lost its folder.
  const checkPeers = (): void => {
    for (const member of replica.membership.members()) {
      const text = replica.reportOf(member);
      const states = text === undefined ? undefined : parsePrefixReport(parseReport(text).prefixes)?.states;
      const [prefix] = states?.find(([, state]) => state === "active") ?? [];
      if (prefix === undefined || hasFailed) continue;
      hasFailed = true;
      fail(invalid(`${member.name} keeps the keys under ${JSON.stringify(prefix)} in etcd, and this node would not: ${ADD_AGREE}`));
    }
  };
  return {
    isAlone: agreement !== undefined || agreedPlan.prefixes.length > 0,
    async start({ opened }) {
      void opened.then(checkPeers);
      if (agreedPlan.restored.length === 0) return;
      // They must be stored before the node serves, and a primary accepts no write until then.
      if (replica.primary !== undefined) throw invalid("to load the agreed keys of the restored backup, start once without --primary");
      await loadRestored(folder!, clock, (operation) => kv.apply([operation]));
    },
    onTick: checkPeers,
  };
}

function withEtcd(deps: AgreedKeysDeps, { folder, agree }: NodeOptions, agreement: Agreement, client: EtcdClient): AgreedKeys {
  const { agreedPlan, name: writer, kv, clock, log, valueBytesMax } = deps;
  const about = {
    whyUnavailable: (message: string) => explainOutage(agreement, message),
    majority: () => Math.max(1, agreement.view().needed),
    // A member that has not answered yet does not count, because adding a node would otherwise stop locks.
    olderMember: () => deps.replica.membership.members().find((one) => one.storesMembers !== undefined && !one.storesGroups)?.address,
  };
  const etcd = new EtcdKv({ client, clock, writer, valueBytesMax, namespace: agree?.namespace, ...about });
  const prefixes: Prefixes = new Prefixes({
    backend: etcd.backend,
    log,
    initial: agreedPlan.prefixes,
    // A node that is still waiting for the list stores neither prefixes nor writes of its own.
    wasMember: agreedPlan.stored.length > 0 || (agreedPlan.hasMet && kv.status().keys > 0),
    async save(list) {
      if (folder !== undefined) await savePrefixes(folder, list);
      // A write that changes nothing resolves after all earlier ones.
      await kv.apply([{ kind: "check", key: "agreed" }]).catch(() => undefined);
    },
    holdsKeys: (prefix, counts) => storedUnder(kv, prefix, counts, 1).length > 0,
    prepare: agreedPlan.restored.length === 0 ? undefined : createRestorer(deps, folder!, etcd, () => prefixes.active),
    peers: () => agreement.peers(),
    hasTriedAll: () => agreement.hasTriedAll(),
    publish: (report) => agreement.publish(report),
  });
  const pending = createPendingLog(prefixes, log);
  const hidden = new HiddenKeys(kv, prefixes);
  const count = new KeyCount(etcd.backend);
  let isStopped = false;
  // Only a new node waits for its prefixes. A prefix that is added later must not take all nodes out of service at once.
  let isNew = !agreedPlan.hasMet && agreedPlan.stored.length === 0;
  const round = async (): Promise<void> => {
    // An outage of etcd is logged by the agreement, and reported to each request.
    await prefixes.sync().then(pending.update, (error: unknown) => void (error instanceof ConcordError || deps.fail(error as Error)));
    isNew &&= !prefixes.isComplete || prefixes.known.some((prefix) => prefixes.isPending(prefix));
    void count.refresh();
    if (!isStopped) timer.refresh();
  };
  const timer = setTimeout(() => void round(), SYNC_EVERY_MS).unref();
  return {
    router: createAgreedRouter(etcd, prefixes, deps.stored, () => hidden.some().length > 0),
    isAlone: false,
    async start({ opened }) {
      await prefixes.start();
      void opened.then(() => prefixes.learnFromPeers());
    },
    hides: (key) => isUnderAny(prefixes.known, key),
    backupRows: () => backupRows(etcd.backend, prefixes.known),
    onTick: () => prefixes.learnFromPeers(),
    about: () => ({ agreedPrefixes: prefixes.view(), agreedKeys: count.value }),
    notReady: () => (!prefixes.isComplete || (isNew && prefixes.isActivating) ? NOT_READY : undefined),
    attention: () => (prefixes.isComplete ? [...pending.lasting(), ...hidden.problems(agreement.peers())] : [prefixes.whyIncomplete]),
    stop() {
      isStopped = true;
      clearTimeout(timer);
      etcd.close();
    },
  };
}

/** A request can meet an outage before the agreement's next check does. Only an external etcd's own messages mean something to the operator. */
function explainOutage(agreement: Agreement, message: string): string | undefined {
  const { mode, members, why } = agreement.view();
  if (why !== undefined || mode === "external") return why;
  if (message.includes("no leader")) return whyNoMajority(members);
  return /leader|proposal dropped/.test(message) ? "etcd's leader has changed" : "its etcd member is restarting or does not answer in time";
}

/**
 * Loads a restored backup into etcd while its prefixes are still pending. A prefix that is already active has a newer history, in which a
 * key of the backup may have been deleted. The returned function starts the work and reports whether it is finished.
 */
function createRestorer({ clock, log }: AgreedKeysDeps, folder: string, etcd: EtcdKv, active: () => readonly string[]): () => boolean {
  let state: "idle" | "running" | "done" = "idle";
  let lastProblem = "";
  const load = async (): Promise<void> => {
    let [loaded, skipped] = [0, 0];
    await loadRestored(folder, clock, async (operation) =>
      isUnderAny(active(), operation.key) ? skipped++ : etcd.write([operation]).then(() => loaded++),
    );
    if (loaded > 0) log.write("info", `loaded ${loaded} agreed keys from the restored backup into etcd`);
    const advice = "to bring back those that are missing, run concord restore FILE --node=URL";
    if (skipped > 0) log.write("warn", `${skipped} agreed keys of the restored backup were not loaded, because etcd is newer: ${advice}`);
    state = "done";
  };
  const onFailure = ({ message }: Error): void => {
    if (message !== lastProblem) log.write("warn", `could not load the agreed keys of the restored backup, and will try again: ${message}`);
    [state, lastProblem] = ["idle", message];
  };
  return () => {
    if (state === "done") return true;
    if (state === "idle") load().catch(onFailure);
    state = "running";
    return false;
  };
}

/** Logs each reason that keeps a prefix pending for longer than a normal start. */
function createPendingLog(prefixes: Prefixes, log: Log): { readonly update: () => void; readonly lasting: () => string[] } {
  let sinceMs: number | undefined;
  let logged: string[] = [];
  const update = (): void => {
    const reasons = prefixes.known.filter((prefix) => prefixes.isPending(prefix)).map((prefix) => prefixes.obstacleOf(prefix).why);
    sinceMs = reasons.length === 0 ? undefined : (sinceMs ?? performance.now());
    const lasting = sinceMs !== undefined && performance.now() - sinceMs > GRACE_MS ? reasons : [];
    for (const reason of lasting) if (!logged.includes(reason)) log.write("warn", reason);
    logged = lasting;
  };
  return { update, lasting: () => logged };
}

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}
