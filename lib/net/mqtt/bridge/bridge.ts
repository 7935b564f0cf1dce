/**
 * The topic `kvstore/replication`, at which stores of other kinds exchange their writes: what is written here is published there, and what others publish is
 * merged here.
 *
 * For the others a whole cluster is ONE store, by the name of `concord`. One node speaks for it, the one that has been at the broker longest; the others
 * listen, and the next one takes over when it is gone. If each node took what a stranger says, as a write of its own, a key would hold it several times.
 *
 * The clock of what a cluster writes is the time of the write, which with Concord is later than that of anything it has seen. So a stranger's version with
 * `concord: T` has seen all values here up to T. It replaces those, and what it has seen of others (heard-versions.ts); any other value is kept beside it.
 *
 * These stores know no deletion: they are told an empty text.
 */
import type { Kv } from "../../../core/interface/kv.ts";
import { ConcordError, type ErrorCode } from "../../../core/errors.ts";
import { lettersOf, readEntry, writeEntry, type OutsideVersion } from "./entry-text.ts";
import { heardOf, markOf, OWN_NAME, type HeardVersions, type HeardVersion } from "./received-versions.ts";
import { NS_PER_MS, type HeldKey, type HeldValue, type HeldValues } from "./held-values.ts";
import { newsOf } from "./outgoing.ts";
import type { VectorClock } from "./vector-clock.ts";
import type { WaitingKeys } from "./pending-keys.ts";

export interface SpeakerDeps {
  readonly kv: Pick<Kv, "watch" | "write" | "list">;
  readonly held: HeldValues;
  readonly heard: HeardVersions;
  readonly waiting: WaitingKeys;
  /** The connection is there. It may still be on its way while messages come that the broker has kept. */
  readonly canPublish: () => boolean;
  /** Resolves when the broker has it. Rejects when the connection breaks before. */
  publish(text: string): Promise<void>;
  /** Whether this node speaks; undefined while it looks who is there, and without a broker. */
  readonly isSpeaker: () => boolean | undefined;
  readonly nowMs: () => number;
  /** Told of each message that is not taken, and of what cannot be published. */
  onRefused(problem: string): void;
}

export interface SpeakerCounts {
  published: number;
  taken: number;
  refused: number;
}

/** A version that is to be stored. */
interface Arrival {
  readonly key: string;
  readonly version: OutsideVersion;
  readonly text: string;
  readonly heard: HeardVersion;
  readonly replaced: ReadonlySet<string>;
  readonly sinceMs: number;
}

/** What another node is to take: as much as comes within a minute or so. */
const LEFT_MAX = 10_000;

/** After this the speaker has published, or taken, what it was to. Longer than it takes to notice that it is gone. */
const LEFT_FOR_MS = 60_000;

/** Messages under way to the broker at once. */
const TOGETHER = 64;

/** Keys read at once when everything is published. */
const PAGE_KEYS = 200;

const RETRY_MS = 1_000;

/** What passes: the write is tried again. */
const PASSING: ReadonlySet<ErrorCode> = new Set(["overloaded", "disk-full"]);

/** This node is at its end. The broker was not told that the message has arrived, and sends it again. */
const ENDING: ReadonlySet<ErrorCode> = new Set(["stopping", "storage-failed"]);

/** Any broker takes messages of this size. */
const SURE_BYTES = 64 * 1024;

export class Speaker {
  readonly counts: SpeakerCounts = { published: 0, taken: 0, refused: 0 };
  readonly #deps: SpeakerDeps;
  /** Another node is to store these. They are kept until they are seen here, in case that it is gone. */
  #left: Arrival[] = [];
  /** Keys of which a version is being stored. */
  readonly #storing = new Set<string>();
  readonly #limit = new SizeLimit();
  #isPublishing = false;
  #isClosed = false;
  #latestNs = 0n;
  #arrivalNs = 0n;
  /** For each key, the last message that is still being handled. */
  readonly #lastTake = new Map<string, Promise<void>>();
  readonly #unwatch: () => void;

  constructor(deps: SpeakerDeps) {
    this.#deps = deps;
    this.#unwatch = deps.kv.watch("", ({ key }) => {
      this.#noteChange(key);
      if (!this.#isPublishing && this.#mayPublish) void this.#publishChanges();
    });
  }

  /** Something is still to be published, and can be. */
  get isBusy(): boolean {
    return this.#deps.waiting.size > 0 && this.#mayPublish;
  }

  /** Something was published at the topic, perhaps by this cluster. Resolves when it is safely stored, or left to another node. */
  async take(payload: Uint8Array, isRetained = false): Promise<void> {
    // Undated versions are ordered by this time, and several can arrive within a millisecond.
    this.#arrivalNs = this.#nowNs > this.#arrivalNs ? this.#nowNs : this.#arrivalNs + 1n;
    const read = readEntry(Buffer.from(payload).toString("utf8"), this.#arrivalNs);
    if (!read.ok) return this.#refuse(read.problem);
    const { key, versions } = read.entry;
    // Messages for different keys are stored concurrently, those for one key in order.
    const before = this.#lastTake.get(key);
    const taken = (async () => {
      await before;
      for (const version of versions) await this.#takeVersion(key, version, isRetained);
    })();
    this.#lastTake.set(key, taken);
    try {
      await taken;
    } finally {
      if (this.#lastTake.get(key) === taken) this.#lastTake.delete(key);
    }
  }

  async #takeVersion(key: string, version: OutsideVersion, isRetained: boolean): Promise<void> {
    const text = lettersOf(version.valueText);
    const heard = heardOf(text, version.clock, version.writtenNs);
    if (version.writer === OWN_NAME) return this.#onPublished(key, heard);
    while (this.#deps.isSpeaker() === undefined && !this.#isClosed) await pause(RETRY_MS / 10);
    if (this.#isClosed) return NEVER;
    const speaks = this.#deps.isSpeaker() === true;
    // The broker repeats a retained message at each connect. Without a date it can only be taken for a key that is new here.
    if (isRetained && version.isUndated === true && (!speaks || this.#isKnown(key))) return;
    const replaced = this.#deps.heard.judge(key, heard);
    if (replaced === undefined) return;
    const arrival = { key, version, text, heard, replaced, sinceMs: this.#deps.nowMs() };
    if (speaks) return this.#store(arrival);
    this.#deps.heard.hear(key, heard);
    this.#left.push(arrival);
    if (this.#left.length > LEFT_MAX) this.#left.shift();
  }

  /** A deleted key is known by the empty text that was published for it. */
  #isKnown(key: string): boolean {
    return this.#deps.heard.of(key).length > 0 || this.#heldOf(key)?.held.length !== 0;
  }

  /** To be called about once a second. */
  tick(): void {
    const { waiting, isSpeaker, nowMs } = this.#deps;
    const speaks = isSpeaker();
    if (this.#isClosed) return;
    if (speaks === undefined) return this.#keep(() => waiting.save());
    const untilMs = nowMs() - LEFT_FOR_MS;
    const left = this.#left.filter((arrival) => arrival.sinceMs > untilMs && !this.#isHere(arrival));
    this.#left = speaks ? [] : left;
    if (speaks) {
      for (const arrival of left) void this.#store(arrival);
      if (!this.#isPublishing && this.#mayPublish) void this.#publishChanges();
    } else {
      waiting.needsAll = false;
      waiting.expire(untilMs);
    }
    if (waiting.size === 0 && !waiting.needsAll) this.#keep(() => waiting.forget());
  }

  close(): void {
    if (this.#deps.isSpeaker() !== false) this.#keep(() => this.#deps.waiting.save());
    this.#isClosed = true;
    this.#unwatch();
  }

  /** A disk that takes nothing stops the node by itself. */
  #keep(write: () => void): void {
    try {
      write();
    } catch {
      // What is not written is still in memory.
    }
  }

  #noteChange(key: string): void {
    const { waiting, nowMs, isSpeaker } = this.#deps;
    waiting.add(key, nowMs(), isSpeaker() === false);
  }

  /** The speaker, perhaps this node, has published something. It may be what this node holds too. */
  #onPublished(key: string, heard: HeardVersion): void {
    this.#deps.heard.hear(key, heard);
    const { waiting } = this.#deps;
    if (waiting.has(key) && markOf(this.#heldOf(key)?.text ?? "") === heard.mark) waiting.delete(key);
  }

  /** Another node has stored it, or something newer has come since. */
  #isHere({ key, text, heard }: Arrival): boolean {
    if (!this.#deps.heard.of(key).some(({ mark }) => mark === heard.mark)) return true;
    return this.#heldOf(key)?.held.some((value) => value.text === text) === true;
  }

  /** It counts as heard only when it is stored: if this node is killed before, the broker sends it again. */
  async #store(arrival: Arrival): Promise<void> {
    const { key, heard } = arrival;
    this.#storing.add(key);
    try {
      await this.#write(arrival);
      this.#deps.heard.hear(key, heard);
    } catch (error) {
      if (this.#isClosed || (error instanceof ConcordError && ENDING.has(error.code))) return NEVER;
      this.#deps.heard.forget(key, heard);
      this.#refuse(`${JSON.stringify(key)}: ${error instanceof Error ? error.message : String(error)}`);
    } finally {
      this.#storing.delete(key);
    }
  }

  async #write({ key, version, text, replaced }: Arrival): Promise<void> {
    const { heard, held, kv, nowMs } = this.#deps;
    for (;;) {
      const values = held.of(key).held;
      if (values.length === 1 && values[0]!.text === text) return;
      const seen = values.filter((value) => value.text === text || hasSeen(version.clock, value, replaced, heard.of(key)));
      const writtenMs = Math.min(Number(version.writtenNs / NS_PER_MS), nowMs());
      try {
        await kv.write([
          { key, value: Buffer.from(version.valueText, "utf8"), validated: true, token: held.tokenOf(key, seen), writtenMs },
        ]);
        this.counts.taken++;
        return;
      } catch (error) {
        if (this.#isClosed || !(error instanceof ConcordError && PASSING.has(error.code))) throw error;
      }
      await pause(RETRY_MS);
    }
  }

  async #publishChanges(): Promise<void> {
    this.#isPublishing = true;
    try {
      if (this.#deps.waiting.needsAll) await this.#publishAll();
      for (let keys = this.#nextKeys(); keys.length > 0; keys = this.#nextKeys()) await this.#publishTogether(keys);
    } catch {
      // The connection is gone. What the broker has not taken is noted again, and goes on when it is back.
    } finally {
      this.#isPublishing = false;
    }
  }

  /** What is being stored is not news yet. It changes once more when it is. */
  #nextKeys(): string[] {
    if (!this.#mayPublish) return [];
    return this.#deps.waiting.take(TOGETHER, (key) => !this.#storing.has(key));
  }

  async #publishAll(): Promise<void> {
    for (let after: string | undefined = ""; after !== undefined;) {
      if (!this.#mayPublish) return;
      const { entries, cursor } = this.#deps.kv.list({ limit: PAGE_KEYS, ...(after !== "" && { after }) });
      await this.#publishTogether(entries.map(({ key }) => key));
      after = cursor;
    }
    this.#deps.waiting.needsAll = false;
  }

  /** Rejects when the connection breaks. */
  async #publishTogether(keys: readonly string[]): Promise<void> {
    const sizes = new Map<string, number>();
    const results = await Promise.allSettled(keys.map((key) => this.#publish(key, sizes)));
    results.forEach(({ status }, i) => status === "rejected" && this.#noteChange(keys[i]!));
    const failed = results.find((result) => result.status === "rejected");
    if (failed === undefined) return;
    const tooLarge = this.#limit.onBroken(sizes);
    if (tooLarge !== undefined)
      this.#refuse(`the broker closes the connection over a message of ${tooLarge} bytes: such values are left out`);
    throw failed.reason;
  }

  /** `sizes`: of what is under way. */
  async #publish(key: string, sizes: Map<string, number>): Promise<void> {
    const held = this.#heldOf(key);
    const nowNs = this.#nowNs;
    const news = held && newsOf(held, this.#deps.heard.of(key), nowNs > this.#latestNs ? nowNs : this.#latestNs + 1n);
    if (news === undefined) return;
    const { text, clock, writtenNs } = news;
    const message = writeEntry({ key, versions: [{ valueText: JSON.stringify(text), clock, writtenNs, writer: OWN_NAME }] });
    const bytes = Buffer.byteLength(message);
    if (!this.#limit.allows(bytes)) return;
    if (writtenNs > this.#latestNs) this.#latestNs = writtenNs;
    sizes.set(key, bytes);
    await this.#deps.publish(message);
    sizes.delete(key);
    this.#deps.heard.hear(key, heardOf(text, clock, writtenNs));
    this.counts.published++;
  }

  /** Undefined if the disk has damaged it. It changes when it is put right. */
  #heldOf(key: string): HeldKey | undefined {
    try {
      return this.#deps.held.of(key);
    } catch {
      return undefined;
    }
  }

  get #mayPublish(): boolean {
    return !this.#isClosed && this.#deps.isSpeaker() === true && this.#deps.canPublish();
  }

  get #nowNs(): bigint {
    return BigInt(Math.floor(this.#deps.nowMs())) * NS_PER_MS;
  }

  #refuse(problem: string): void {
    this.counts.refused++;
    this.#deps.onRefused(problem);
  }
}

/** Never resolves: the broker is not to hear that the message has arrived. */
const NEVER = new Promise<never>(() => undefined);

/**
 * What the broker takes at once. Some close the connection over a message that is too large for them, and do not say why. If that happens twice while the same
 * message was the largest under way, it was that.
 */
class SizeLimit {
  #bytesMax = Infinity;
  #suspect: string | undefined;

  allows(bytes: number): boolean {
    return bytes <= this.#bytesMax;
  }

  /** `sizes`: of what was under way, by key. Returns the size that is too large, if that is clear now. */
  onBroken(sizes: ReadonlyMap<string, number>): number | undefined {
    const [key, bytes] = [...sizes].reduce((largest, next) => (next[1] > largest[1] ? next : largest), ["", 0]);
    const isSure = this.#suspect === key && bytes > SURE_BYTES;
    this.#suspect = bytes > SURE_BYTES ? key : undefined;
    if (!isSure) return undefined;
    this.#bytesMax = bytes - 1;
    return bytes;
  }
}

/** Whether a version with this clock has seen a value that is held here. */
function hasSeen(clock: VectorClock, value: HeldValue, replaced: ReadonlySet<string>, heard: readonly HeardVersion[]): boolean {
  const mark = markOf(value.text);
  if (replaced.has(mark)) return true;
  if (heard.some((version) => version.mark === mark)) return false;
  return (clock.get(OWN_NAME) ?? 0n) >= value.writtenNs;
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
