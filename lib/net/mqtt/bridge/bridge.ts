/**
 * The bridge to external stores on the topic `kvstore/replication`. It publishes local writes and merges the writes of other stores.
 *
 * To external stores, a whole cluster is one store named `concord`. The node that has been connected to the broker longest is the active
 * bridge. The others are on standby, and the next one takes over when it leaves. If every node stored an external write as its own, the key
 * would hold the value several times.
 *
 * The cluster's entry in a vector clock is the write's timestamp, which is later than that of every write it has seen. An external version
 * with `concord: T` has therefore seen all local values up to T. It replaces those, and the external versions that its clock covers
 * (received-versions.ts). Any other value stays as a sibling.
 *
 * A collection is one value, its JSON. A version has seen it only if its clock covers the version that was published for it.
 *
 * External stores have no deletions, so a deletion is published as an empty string.
 */
import type { Kv } from "../../../core/interface/kv.ts";
import { ConcordError, type ErrorCode } from "../../../core/errors.ts";
import { unquoteJson, readEntry, writeEntry, type ExternalVersion } from "./entry-text.ts";
import { receivedVersionOf, markOf, OWN_NAME, type ReceivedVersions, type ReceivedVersion } from "./received-versions.ts";
import { NS_PER_MS, type LocalKey, type LocalValue, type LocalValues } from "./local-values.ts";
import { outgoingVersionOf } from "./outgoing.ts";
import type { VectorClock } from "./vector-clock.ts";
import type { PendingKeys } from "./pending-keys.ts";

export interface BridgeDeps {
  readonly kv: Pick<Kv, "watch" | "write" | "list">;
  readonly localValues: LocalValues;
  readonly received: ReceivedVersions;
  readonly waiting: PendingKeys;
  /** Whether the connections are up. The broker may deliver queued messages before they are. */
  readonly canPublish: () => boolean;
  /** Resolves when the next primary is sure to have all that can be read here now. Rejects if the role moves first. */
  readonly confirmed?: (() => Promise<void> | undefined) | undefined;
  /** Resolves when the broker acknowledges the message. Rejects if the connection breaks first. */
  publish(text: string): Promise<void>;
  /** Whether this node is the active bridge; undefined during discovery and while the broker is down. */
  readonly isActiveBridge: () => boolean | undefined;
  readonly nowMs: () => number;
  /** Called for each rejected message, and for a value that cannot be published. */
  onRejected(problem: string): void;
}

export interface BridgeCounts {
  published: number;
  taken: number;
  refused: number;
}

/** A version that is to be stored. */
interface Arrival {
  readonly key: string;
  readonly version: ExternalVersion;
  readonly text: string;
  readonly received: ReceivedVersion;
  readonly replaced: ReadonlySet<string>;
  readonly sinceMs: number;
}

/** The limit for the standby queue: about a minute of traffic. */
const STANDBY_MAX = 10_000;

/** After this time, a standby node assumes that the active node has done the work. Longer than failure detection takes. */
const STANDBY_MS = 60_000;

const IN_FLIGHT_MAX = 64;

/** Keys read at a time when all keys are published. */
const PAGE_KEYS = 200;

const RETRY_MS = 1_000;

/** The write is retried after these errors. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set(["overloaded", "disk-full", "unavailable", "unknown-outcome", "elsewhere"]);

/** The node is shutting down. The message stays unacknowledged, so the broker sends it again. */
const FATAL: ReadonlySet<ErrorCode> = new Set(["stopping", "storage-failed"]);

/** Every broker accepts messages of this size. */
const SAFE_BYTES = 64 * 1024;

export class Bridge {
  readonly counts: BridgeCounts = { published: 0, taken: 0, refused: 0 };
  readonly #deps: BridgeDeps;
  /** Versions that the active node should store. They are kept until they replicate here, in case that node fails. */
  #standby: Arrival[] = [];
  /** The external versions that are being stored, by key. `hasAppeared`: the local copy has held the value meanwhile. */
  readonly #storing = new Map<string, { readonly text: string; hasAppeared: boolean }>();
  readonly #limit = new SizeLimit();
  #isPublishing = false;
  #isClosed = false;
  #latestNs = 0n;
  #arrivalNs = 0n;
  /** For each key, the last message that is still being handled. */
  readonly #lastMessage = new Map<string, Promise<void>>();
  /** The wait until the active bridge is known. All messages share it, so that none overtakes those that the broker had queued. */
  #pause: Promise<void> | undefined;
  readonly #unwatch: () => void;

  constructor(deps: BridgeDeps) {
    this.#deps = deps;
    this.#unwatch = deps.kv.watch("", ({ key }) => {
      const storing = this.#storing.get(key);
      if (storing !== undefined) storing.hasAppeared ||= this.#localKey(key)?.held.some(({ text }) => text === storing.text) === true;
      this.#noteChange(key);
      if (!this.#isPublishing && this.#mayPublish) void this.#publishChanges();
    });
  }

  /** There are keys to publish, and publishing is possible. */
  get isBusy(): boolean {
    return this.#deps.waiting.size > 0 && this.#mayPublish;
  }

  /** Handles a message on the topic, which may be this cluster's own. Resolves when it is durable or left to the active node. */
  async receive(payload: Uint8Array, isRetained = false): Promise<void> {
    // Undated versions are ordered by this time, and several can arrive within a millisecond.
    this.#arrivalNs = this.#nowNs > this.#arrivalNs ? this.#nowNs : this.#arrivalNs + 1n;
    const read = readEntry(Buffer.from(payload).toString("utf8"), this.#arrivalNs);
    if (!read.ok) return this.#reject(read.problem);
    const { key, versions } = read.entry;
    // Messages for different keys are stored concurrently, those for one key in order.
    const before = this.#lastMessage.get(key);
    const handled = (async () => {
      await before;
      for (const version of versions) await this.#receiveVersion(key, version, isRetained);
    })();
    this.#lastMessage.set(key, handled);
    try {
      await handled;
    } finally {
      if (this.#lastMessage.get(key) === handled) this.#lastMessage.delete(key);
    }
  }

  async #receiveVersion(key: string, version: ExternalVersion, isRetained: boolean): Promise<void> {
    const text = unquoteJson(version.valueText);
    const received = receivedVersionOf(text, version.clock, version.writtenNs);
    if (version.writer === OWN_NAME) return this.#onPublished(key, received);
    while (this.#pause !== undefined || (this.#deps.isActiveBridge() === undefined && !this.#isClosed))
      await (this.#pause ??= pause(RETRY_MS / 10).then(() => (this.#pause = undefined)));
    if (this.#isClosed) return NEVER;
    const isActive = this.#deps.isActiveBridge() === true;
    // The broker repeats a retained message on each connect. Without a date, it is only safe to apply to a key that is new here.
    if (isRetained && version.isUndated === true && (!isActive || this.#isKnown(key))) return;
    const replaced = this.#deps.received.replacedBy(key, received);
    if (replaced === undefined) return;
    const arrival = { key, version, text, received, replaced, sinceMs: this.#deps.nowMs() };
    if (isActive) return this.#store(arrival);
    this.#deps.received.record(key, received);
    this.#standby.push(arrival);
    if (this.#standby.length > STANDBY_MAX) this.#standby.shift();
  }

  /** A deleted key is recognised by the empty string that was published for it. */
  #isKnown(key: string): boolean {
    return this.#deps.received.of(key).length > 0 || this.#localKey(key)?.held.length !== 0;
  }

  /** Call about once a second. */
  tick(): void {
    const { waiting, isActiveBridge, nowMs } = this.#deps;
    const isActive = isActiveBridge();
    if (this.#isClosed) return;
    if (isActive === undefined) return this.#ignoreErrors(() => waiting.save());
    const untilMs = nowMs() - STANDBY_MS;
    const standby = this.#standby.filter((arrival) => arrival.sinceMs > untilMs && !this.#isSettled(arrival));
    this.#standby = isActive ? [] : standby;
    if (isActive) {
      for (const arrival of standby) void this.#store(arrival);
      if (!this.#isPublishing && this.#mayPublish) void this.#publishChanges();
    } else {
      waiting.needsAll = false;
      waiting.expire(untilMs);
    }
    if (waiting.size === 0 && !waiting.needsAll) this.#ignoreErrors(() => waiting.removeFile());
  }

  close(): void {
    if (this.#deps.isActiveBridge() !== false) this.#ignoreErrors(() => this.#deps.waiting.save());
    this.#isClosed = true;
    this.#unwatch();
  }

  /** Ignores file errors: a failing disk already stops the node through the storage layer. */
  #ignoreErrors(write: () => void): void {
    try {
      write();
    } catch {
      // The keys are still in memory.
    }
  }

  #noteChange(key: string): void {
    const { waiting, nowMs, isActiveBridge } = this.#deps;
    waiting.add(key, nowMs(), isActiveBridge() === false);
  }

  /** The active node, perhaps this one, has published a version. If it matches the local value, the key is no longer pending. */
  #onPublished(key: string, received: ReceivedVersion): void {
    this.#deps.received.record(key, received);
    const { waiting } = this.#deps;
    if (waiting.has(key) && markOf(this.#localKey(key)?.text ?? "") === received.mark) waiting.delete(key);
  }

  /** True if another node has stored the version, or a newer one has replaced it. */
  #isSettled({ key, text, received }: Arrival): boolean {
    if (!this.#deps.received.of(key).some(({ mark }) => mark === received.mark)) return true;
    return this.#localKey(key)?.held.some((value) => value.text === text) === true;
  }

  /** The version is recorded as received only after it is stored. If the node crashes first, the broker sends it again. */
  async #store(arrival: Arrival): Promise<void> {
    const { key, received } = arrival;
    this.#storing.set(key, { text: arrival.text, hasAppeared: false });
    try {
      await this.#write(arrival);
      this.#deps.received.record(key, received);
    } catch (error) {
      if (this.#isClosed || (error instanceof ConcordError && FATAL.has(error.code))) return NEVER;
      this.#deps.received.forget(key, received);
      this.#reject(`${JSON.stringify(key)}: ${error instanceof Error ? error.message : String(error)}`);
    } finally {
      this.#storing.delete(key);
    }
  }

  async #write({ key, version, text, replaced }: Arrival): Promise<void> {
    const { received, localValues, kv, nowMs } = this.#deps;
    for (;;) {
      const local = localValues.of(key);
      const values = local.held;
      if (values.length === 1 && values[0]!.text === text) return;
      const seen = values.filter((value) => value.text === text || hasSeen(version.clock, value, replaced, received.of(key)));
      const writtenMs = Math.min(Number(version.writtenNs / NS_PER_MS), nowMs());
      try {
        await kv.write([
          { key, value: Buffer.from(version.valueText, "utf8"), validated: true, token: localValues.tokenOf(key, local, seen), writtenMs },
        ]);
        this.counts.taken++;
        return;
      } catch (error) {
        if (this.#isClosed || !(error instanceof ConcordError && TRANSIENT.has(error.code))) throw error;
      }
      await pause(RETRY_MS);
      // A write with an unknown outcome has taken effect. Repeating it would undo a client's later deletion.
      if (this.#storing.get(key)?.hasAppeared === true) return;
    }
  }

  async #publishChanges(): Promise<void> {
    this.#isPublishing = true;
    try {
      if (this.#deps.waiting.needsAll) await this.#publishAll();
      for (let keys = this.#nextKeys(); keys.length > 0; keys = this.#nextKeys()) await this.#publishBatch(keys);
    } catch {
      // The connection broke, or the primary was deposed. Unacknowledged keys are pending again, and are published later.
    } finally {
      this.#isPublishing = false;
    }
  }

  /** Skips keys for which an external version is being stored. They change again when that write completes. */
  #nextKeys(): string[] {
    if (!this.#mayPublish) return [];
    return this.#deps.waiting.take(IN_FLIGHT_MAX, (key) => !this.#storing.has(key));
  }

  async #publishAll(): Promise<void> {
    for (let after: string | undefined = ""; after !== undefined;) {
      if (!this.#mayPublish) return;
      const { entries, cursor } = this.#deps.kv.list({ limit: PAGE_KEYS, ...(after !== "" && { after }) });
      await this.#publishBatch(entries.map(({ key }) => key));
      after = cursor;
    }
    this.#deps.waiting.needsAll = false;
  }

  /** Rejects when the connection breaks. */
  async #publishBatch(keys: readonly string[]): Promise<void> {
    const sizes = new Map<string, number>();
    // All values are read before the first wait, so one confirmation covers them.
    let confirmed: Promise<void> | undefined;
    const confirm = () => (confirmed ??= this.#deps.confirmed?.());
    const results = await Promise.allSettled(keys.map((key) => this.#publish(key, sizes, confirm)));
    results.forEach(({ status }, i) => status === "rejected" && this.#noteChange(keys[i]!));
    const failed = results.find((result) => result.status === "rejected");
    if (failed === undefined) return;
    const tooLarge = this.#limit.onBroken(sizes);
    if (tooLarge !== undefined)
      this.#reject(`the broker closes the connection on a message of ${tooLarge} bytes, so values of this size are not published`);
    throw failed.reason;
  }

  /** `sizes` tracks the messages in flight, by key. */
  async #publish(key: string, sizes: Map<string, number>, confirm: () => Promise<void> | undefined): Promise<void> {
    const local = this.#localKey(key);
    if (local?.isTooLarge === true)
      return this.#reject(`${JSON.stringify(key)} is not published: the collection is too large; give a higher --max-value`);
    const nowNs = this.#nowNs;
    const outgoing = local && outgoingVersionOf(local, this.#deps.received.of(key), nowNs > this.#latestNs ? nowNs : this.#latestNs + 1n);
    if (outgoing === undefined) return;
    const { text, clock, writtenNs } = outgoing;
    const message = writeEntry({ key, versions: [{ valueText: JSON.stringify(text), clock, writtenNs, writer: OWN_NAME }] });
    const bytes = Buffer.byteLength(message);
    if (!this.#limit.allows(bytes)) return;
    if (writtenNs > this.#latestNs) this.#latestNs = writtenNs;
    // External stores must not see a write that the next primary may lack.
    const confirmed = confirm();
    if (confirmed !== undefined) await confirmed;
    sizes.set(key, bytes);
    await this.#deps.publish(message);
    sizes.delete(key);
    this.#deps.received.record(key, receivedVersionOf(text, clock, writtenNs));
    this.counts.published++;
  }

  /** Undefined if the entry is corrupt. Repairing it triggers another change event. */
  #localKey(key: string): LocalKey | undefined {
    try {
      return this.#deps.localValues.of(key);
    } catch {
      return undefined;
    }
  }

  get #mayPublish(): boolean {
    return !this.#isClosed && this.#deps.isActiveBridge() === true && this.#deps.canPublish();
  }

  get #nowNs(): bigint {
    return BigInt(Math.floor(this.#deps.nowMs())) * NS_PER_MS;
  }

  #reject(problem: string): void {
    this.counts.refused++;
    this.#deps.onRejected(problem);
  }
}

/** Never resolves, so the message is not acknowledged. */
const NEVER = new Promise<never>(() => undefined);

/**
 * Learns the broker's message size limit. Some brokers close the connection on an oversized message without giving a reason. If that
 * happens twice while the same key was the largest in flight, its message is taken to be too large.
 */
class SizeLimit {
  #bytesMax = Infinity;
  #suspect: string | undefined;

  allows(bytes: number): boolean {
    return bytes <= this.#bytesMax;
  }

  /** `sizes` are the messages that were in flight, by key. Returns the size that is too large, once that is established. */
  onBroken(sizes: ReadonlyMap<string, number>): number | undefined {
    const [key, bytes] = [...sizes].reduce((largest, next) => (next[1] > largest[1] ? next : largest), ["", 0]);
    const isConfirmed = this.#suspect === key && bytes > SAFE_BYTES;
    this.#suspect = bytes > SAFE_BYTES ? key : undefined;
    if (!isConfirmed) return undefined;
    this.#bytesMax = bytes - 1;
    return bytes;
  }
}

/** Whether a version with this clock has seen a local value. */
function hasSeen(clock: VectorClock, value: LocalValue, replaced: ReadonlySet<string>, received: readonly ReceivedVersion[]): boolean {
  const mark = markOf(value.text);
  if (replaced.has(mark)) return true;
  if (received.some((version) => version.mark === mark)) return false;
  return value.writtenNs !== undefined && (clock.get(OWN_NAME) ?? 0n) >= value.writtenNs;
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
