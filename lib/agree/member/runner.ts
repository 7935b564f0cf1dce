/** Runs what serves the node's client socket: the etcd process, restarted after a crash, or the relay to another member. */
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

const RESTART_MS = { first: 100, max: 10_000 };
const STARTUP_MS = 2_000;
/** One failure may have a passing cause. */
const FAILURES_OF_DAMAGE = 3;
const HEARTBEATS_PER_ELECTION = 15;
/** etcd keeps this many log entries in memory; its default is 100,000. */
const SNAPSHOT_COUNT = 10_000;

export class Runner {
  readonly #settings: RunnerSettings;
  #tls: { readonly keys: readonly KeyObject[] | undefined; readonly files: MemberTls } | undefined;
  #child: Child | undefined;
  /** The cluster keys with which the child was started. */
  #trusted: readonly KeyObject[] = [];
  #entry: (Relay & { readonly url: string }) | undefined;
  #exit: (Relay & { readonly port: number }) | undefined;
  /** The exits since the member last served. */
  #failures = 0;
  #lastEnd: ChildEnd | undefined;
  #startAtMs = 0;
  #startedMs = 0;
  restarts = 0;

  constructor(settings: RunnerSettings) {
    this.#settings = settings;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  get isRelaying(): boolean {
    return this.#entry !== undefined;
  }

  get exitUrl(): string | undefined {
    return this.#exit && urlOf(addressIn(this.#settings.peerUrl).host, this.#exit.port);
  }

  get fault(): ChildEnd["fault"] {
    const fault = this.#lastEnd?.fault;
    return fault === "damaged" && this.#failures < FAILURES_OF_DAMAGE ? undefined : fault;
  }

  /** Why etcd ended, until it has served again or has survived its start. */
  get failure(): string | undefined {
    return this.isRunning && performance.now() - this.#startedMs > STARTUP_MS ? undefined : this.#lastEnd?.why;
  }

  /** Call when the member serves, or has new data. */
  forgetFailures(): void {
    [this.#failures, this.#lastEnd, this.#startAtMs] = [0, undefined, 0];
  }

  /** etcd rereads its own certificate, but must restart to trust other CAs. */
  get trustsOldKeys(): boolean {
    const keys = this.#tls?.keys ?? [];
    const isTrusted = (key: KeyObject): boolean => this.#trusted.some((old) => old.equals(key));
    return this.isRunning && !(keys.length === this.#trusted.length && keys.every(isTrusted));
  }

  /** Follows the cluster key. */
  async refreshTls(): Promise<void> {
    const { folder, peerUrl } = this.#settings;
    const [before, keys] = [this.#tls, this.#settings.keys?.()];
    if (before !== undefined && before.keys === keys) return;
    const files = await createMemberTls(keys ?? [], addressIn(peerUrl).host);
    folder.writeTls(files);
    this.#tls = { keys, files };
    this.#closeRelays();
  }

  isCalled(): Promise<boolean> {
    return isCalled(this.#settings.listenHost, addressIn(this.#settings.peerUrl).port, this.#tls!.files);
  }

  /** Starts etcd unless it runs or has just failed. `joined`: the group's members, if this one is new among them. */
  run(joined?: readonly GroupMember[]): void {
    if (this.#child !== undefined || performance.now() < this.#startAtMs) return;
    this.#closeRelays();
    const { program, folder, log } = this.#settings;
    // A killed etcd leaves its socket behind, and the next one would fail to bind it.
    rmSync(folder.socket, { force: true });
    this.#startedMs = performance.now();
    const onLine = (line: string): void => log.write("debug", `etcd: ${line}`);
    const child = startChild({ program, args: this.#args(joined), cwd: dirname(folder.socket), temporary: folder.temporary, onLine });
    this.#child = child;
    this.#trusted = this.#tls?.keys ?? [];
    void child.ended.then((end) => this.#child === child && this.#onEnd(end));
  }

  /** Uses one of these members. `hasFailed`: the one in use does not serve. */
  async relay(urls: readonly string[], hasFailed: boolean): Promise<void> {
    const at = urls.indexOf(this.#entry?.url ?? "");
    if (at >= 0 && !hasFailed) return;
    await this.stop();
    const url = urls[at >= 0 ? (at + 1) % urls.length : Math.floor(Math.random() * urls.length)]!;
    this.#entry = { ...(await openRelayEntry(this.#settings.folder.socket, this.#tls!.files, url)), url };
  }

  /** Lets nodes without a member use this one, until it stops. */
  async openExit(): Promise<void> {
    const { folder, listenHost, peerUrl } = this.#settings;
    this.#exit ??= await openRelayExit(folder.socket, this.#tls!.files, listenHost, addressIn(peerUrl).port + PORT_OFFSET);
  }

  async stop(waitMs?: number): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    this.#closeRelays();
    await child?.stop(waitMs);
  }

  #closeRelays(): void {
    for (const relay of [this.#entry, this.#exit]) relay?.close();
    this.#entry = this.#exit = undefined;
  }

  #onEnd(end: ChildEnd): void {
    const isNews = end.why !== this.#lastEnd?.why;
    this.#child = undefined;
    this.#lastEnd = end;
    if (end.fault === "removed") return;
    this.#startAtMs = performance.now() + Math.min(RESTART_MS.max, RESTART_MS.first * 2 ** this.#failures++);
    this.restarts++;
    this.#settings.log.write(isNews ? "warn" : "debug", `its etcd member has ended (${end.why}) and will be restarted`);
  }

  #args(joined: readonly GroupMember[] | undefined): string[] {
    const { folder, listenHost, peerUrl, electionMs, quotaBytes } = this.#settings;
    const { name, group, pending } = folder.state;
    const others = (joined ?? []).filter((member) => member.peerUrl !== peerUrl);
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
      // A member that returns from a partition does not depose a working leader.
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
}
