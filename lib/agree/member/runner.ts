/**
 * Runs what serves the node's client socket. That is one of two things:
 *
 *   `run`     this node's own etcd process, which is restarted after a crash
 *   `relay`   a relay to another node's member, if this node has none (relay.ts)
 *
 * member.ts decides which, and repeats the call regularly. So the runner has no timers: a restart happens at the next call of `run`.
 */
import type { KeyObject } from "node:crypto";
import { rmSync } from "node:fs";
import { dirname } from "node:path";
import type { Log } from "../../core/ports.ts";
import { createMemberTls, type MemberTls } from "./certificates.ts";
import { startChild, type Child, type ChildEnd } from "./child.ts";
import { SOCKET_NAME, type MemberFolder } from "./folder.ts";
import { addressIn, isCalled, PORT_OFFSET, urlOf } from "./peer-port.ts";
import { openRelayEntry, openRelayExit, type Relay } from "./relay.ts";
import type { GroupMember } from "./report.ts";

export interface RunnerSettings {
  readonly program: string;
  readonly folder: MemberFolder;
  /** An IP address. */
  readonly listenHost: string;
  readonly peerUrl: string;
  readonly electionMs: number;
  readonly quotaBytes: number;
  /** The current cluster keys; the array is replaced when they change. Undefined without a key. */
  readonly keys: (() => readonly KeyObject[]) | undefined;
  readonly log: Log;
}

/** The delay before a restart doubles with each failure. */
const RESTART_MS = { first: 100, max: 10_000 };
/** A process that has run for this long has survived its start. */
const STARTUP_MS = 2_000;
/** etcd's data counts as damaged only after this many failures, because one may have a passing cause. */
const FAILURES_OF_DAMAGE = 3;
const HEARTBEATS_PER_ELECTION = 15;
/** etcd keeps this many log entries in memory; its default is 100,000. */
const SNAPSHOT_COUNT = 10_000;

interface EtcdProcess {
  readonly child: Child;
  readonly startedMs: number;
  /** The cluster keys at its start. */
  readonly trustedKeys: readonly KeyObject[];
}

/** How etcd has ended since the member last served. */
interface Failures {
  readonly count: number;
  readonly last: ChildEnd | undefined;
  readonly restartAtMs: number;
}

const NO_FAILURES: Failures = { count: 0, last: undefined, restartAtMs: 0 };

export class Runner {
  readonly #settings: RunnerSettings;
  /** The certificates, and the cluster keys that they were made from. Set by `refreshTls`, which must be called first. */
  #tls: { readonly keys: readonly KeyObject[] | undefined; readonly files: MemberTls } | undefined;
  #etcd: EtcdProcess | undefined;
  /** Leads from this node's socket to the member at `url`. Never open while etcd runs. */
  #relayEntry: (Relay & { readonly url: string }) | undefined;
  /** Leads from other nodes' relays to this node's member. */
  #relayExit: (Relay & { readonly port: number }) | undefined;
  #failures = NO_FAILURES;
  restarts = 0;

  constructor(settings: RunnerSettings) {
    this.#settings = settings;
  }

  get pid(): number | undefined {
    return this.#etcd?.child.pid;
  }

  get isRunning(): boolean {
    return this.#etcd !== undefined;
  }

  get isRelaying(): boolean {
    return this.#relayEntry !== undefined;
  }

  get exitUrl(): string | undefined {
    return this.#relayExit && urlOf(addressIn(this.#settings.peerUrl).host, this.#relayExit.port);
  }

  /** What the last failure says about this member, such as that it was removed or that its data is damaged. */
  get fault(): ChildEnd["fault"] {
    const { last, count } = this.#failures;
    if (last?.fault === "damaged" && count < FAILURES_OF_DAMAGE) return undefined;
    return last?.fault;
  }

  /** Why etcd ended, until it has served again or has survived its start. */
  get failure(): string | undefined {
    const hasSurvivedStart = this.#etcd !== undefined && performance.now() - this.#etcd.startedMs > STARTUP_MS;
    return hasSurvivedStart ? undefined : this.#failures.last?.why;
  }

  /** Call when the member serves, or has new data. */
  forgetFailures(): void {
    this.#failures = NO_FAILURES;
  }

  /** etcd rereads its own certificate, but must restart to trust other CAs. */
  get trustsOldKeys(): boolean {
    return this.#etcd !== undefined && !areSameKeys(this.#tls?.keys ?? [], this.#etcd.trustedKeys);
  }

  /** Makes the certificates at the first call, and again when the cluster keys have changed. */
  async refreshTls(): Promise<void> {
    const { folder, peerUrl } = this.#settings;
    const keys = this.#settings.keys?.();
    if (this.#tls !== undefined && this.#tls.keys === keys) return;
    const files = await createMemberTls(keys ?? [], addressIn(peerUrl).host);
    folder.writeTls(files);
    this.#tls = { keys, files };
    this.#closeRelays();
  }

  /** Whether other members call this one's peer port, which shows that a group expects it. */
  isCalled(): Promise<boolean> {
    return isCalled(this.#settings.listenHost, addressIn(this.#settings.peerUrl).port, this.#tls!.files);
  }

  /** Starts etcd unless it runs or has just failed. `joined`: the group's members, if this one is new among them. */
  run(joined?: readonly GroupMember[]): void {
    if (this.#etcd !== undefined || performance.now() < this.#failures.restartAtMs) return;
    this.#closeRelays();
    const { program, folder, log } = this.#settings;
    // A killed etcd leaves its socket behind, and the next one would fail to bind it.
    rmSync(folder.socket, { force: true });
    const startedMs = performance.now();
    const child = startChild({
      program,
      args: etcdArguments(this.#settings, joined),
      cwd: dirname(folder.socket),
      temporary: folder.temporary,
      onLine: (line) => log.write("debug", `etcd: ${line}`),
    });
    this.#etcd = { child, startedMs, trustedKeys: this.#tls?.keys ?? [] };
    void child.ended.then((end) => this.#onEnd(child, end));
  }

  /** Relays to one of these members: a random one at first, and the next one if the one in use `hasFailed`. */
  async relay(urls: readonly string[], hasFailed: boolean): Promise<void> {
    const current = urls.findIndex((url) => url === this.#relayEntry?.url);
    const usesOne = current >= 0;
    if (usesOne && !hasFailed) return;
    await this.stop();
    const next = usesOne ? (current + 1) % urls.length : Math.floor(Math.random() * urls.length);
    const url = urls[next]!;
    const entry = await openRelayEntry(this.#settings.folder.socket, this.#tls!.files, url);
    this.#relayEntry = { ...entry, url };
  }

  /** Lets nodes without a member use this one, until it stops. */
  async openExit(): Promise<void> {
    const { folder, listenHost, peerUrl } = this.#settings;
    this.#relayExit ??= await openRelayExit(folder.socket, this.#tls!.files, listenHost, addressIn(peerUrl).port + PORT_OFFSET);
  }

  async stop(waitMs?: number): Promise<void> {
    const etcd = this.#etcd;
    this.#etcd = undefined;
    this.#closeRelays();
    await etcd?.child.stop(waitMs);
  }

  #closeRelays(): void {
    this.#relayEntry?.close();
    this.#relayExit?.close();
    this.#relayEntry = undefined;
    this.#relayExit = undefined;
  }

  #onEnd(child: Child, end: ChildEnd): void {
    const wasStopped = this.#etcd?.child !== child;
    if (wasStopped) return;
    this.#etcd = undefined;
    const before = this.#failures;
    if (end.fault === "removed") {
      this.#failures = { ...before, last: end };
      return;
    }
    const delayMs = Math.min(RESTART_MS.max, RESTART_MS.first * 2 ** before.count);
    this.#failures = { count: before.count + 1, last: end, restartAtMs: performance.now() + delayMs };
    this.restarts++;
    const level = end.why === before.last?.why ? "debug" : "warn";
    this.#settings.log.write(level, `its etcd member has ended (${end.why}) and will be restarted`);
  }
}

function areSameKeys(keys: readonly KeyObject[], others: readonly KeyObject[]): boolean {
  return keys.length === others.length && keys.every((key) => others.some((other) => other.equals(key)));
}

/** `joined`: the group's members, if this one is new among them. */
function etcdArguments(settings: RunnerSettings, joined: readonly GroupMember[] = []): string[] {
  const { folder, listenHost, peerUrl, electionMs, quotaBytes } = settings;
  const { name, group, pending } = folder.state;
  const others = joined.filter((member) => member.peerUrl !== peerUrl);
  const flags = {
    name,
    "data-dir": folder.data,
    "listen-client-urls": `unix://${SOCKET_NAME}`,
    "advertise-client-urls": `unix://${SOCKET_NAME}`,
    "listen-peer-urls": urlOf(listenHost, addressIn(peerUrl).port),
    "initial-advertise-peer-urls": peerUrl,
    "initial-cluster": [`${name}=${peerUrl}`, ...others.map((member) => `${member.name || member.id}=${member.peerUrl}`)].join(),
    "initial-cluster-token": group?.id,
    // With `new`, a member whose data has vanished would found a group.
    "initial-cluster-state": pending === undefined ? "existing" : "new",
    "force-new-cluster": pending === "recovering",
    "peer-cert-file": folder.tlsFiles.own,
    "peer-key-file": folder.tlsFiles.own,
    "peer-trusted-ca-file": folder.tlsFiles.ca,
    "peer-client-cert-auth": true,
    "election-timeout": electionMs,
    "heartbeat-interval": Math.floor(electionMs / HEARTBEATS_PER_ELECTION),
    // A member that returns from a network split does not depose a working leader.
    "pre-vote": true,
    // etcd's check refuses every addition while any voter is down. group-change.ts protects the majority instead.
    "strict-reconfig-check": false,
    "auto-compaction-retention": "5m",
    "quota-backend-bytes": quotaBytes,
    "snapshot-count": SNAPSHOT_COUNT,
    logger: "zap",
    "log-level": "warn",
  };
  return Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
}
