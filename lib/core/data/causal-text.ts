/**
 * The only file that knows the text in which causal facts are stored. Other code sees typed fields, and names that it can only compare.
 *
 * Records had no fields for these facts, so they stand in a writer's name, in a media type or in a value. Stored data and peers depend on
 * each character. Give a new kind of fact a tagged field of its own instead.
 *
 *   a writer's name          n1 (life <lives>) (touched by n2: <dot>, expiring since <dot>)      each part is optional
 *   a life                   <ms, base 36>.<tick>.<hash of the writer, base 36>                  several are separated by spaces
 *   a term's value           <count, 4 bytes> <counter, 4 bytes, and incarnation, 8 bytes>… <lives>
 *   a zero's value           <count 0> <began ms, base 36>.<ms, base 36>-<tick> <counter as JSON>
 *   a collection's TTL       the value `<version> <ms>`, of type text/plain; generation="<generation>"; seen="<dot>"…
 *   a generation             <ms>.<tick>.<start of the incarnation>, or only the first two
 *   a renewal's media type   application/octet-stream; renews=<began ms>-<ended ms>
 */
import { ByteWriter, charsOfBytes, knownChars, uint32At } from "./bytes.ts";
import { COUNTER_MAX, formatDot, incarnationIn, type Dot } from "./dot.ts";
import type { Stamp } from "./time.ts";

declare const KIND: unique symbol;

/** A name stays a string, because every read of a value with a TTL would otherwise parse it. Only this file can make one. */
type Name<Kind> = string & { readonly [KIND]: Kind };

/** Names one life of a key (lives.ts). */
export type Life = Name<"life">;

/** One or more lives. */
export type Lives = Name<"lives">;

/** Names one creation of a collection (lib/core/collections/deadline.ts). */
export type Generation = Name<"generation">;

/** The life that a write begins. Two nodes can issue the same timestamp, so a hash of the writer follows it. */
export function begunBy(writer: string, { ms, tick }: Stamp): Lives {
  let hash = 0;
  for (let at = 0; at < writer.length; at++) hash = (hash * 31 + writer.charCodeAt(at)) % 1_679_609;
  return `${ms.toString(36)}.${tick}.${hash.toString(36)}` as Lives;
}

export function eachLife(lives: Lives): Life[] {
  return lives.split(" ") as Life[];
}

/** The oldest come first. */
export function oldestLives(lives: Iterable<Life>, max: number): Lives {
  return [...new Set(lives)].sort().slice(0, max).join(" ") as Lives;
}

/** Undefined if none is left. */
export function withoutLatest(lives: Lives): Lives | undefined {
  return (eachLife(lives).slice(0, -1).join(" ") as Lives) || undefined;
}

export function startMsOf(life: Life): number {
  return parseInt(life, 36) || 0;
}

/**
 * A copy of a value under a new dot (lib/core/store/copies.ts). It names the original, and keeps its timestamp and writer, so it does not
 * appear newer than a concurrent write.
 */
export interface Touched {
  /** The original write. */
  readonly original: Dot;
  /** The node that made the copy. */
  readonly by: string;
  /** The first copy, or the original, that had an expiry. */
  readonly expiringSince: Dot | undefined;
}

/** What a record's name field holds. */
export interface NameFacts {
  readonly writer: string;
  readonly lives?: Lives | undefined;
  readonly touched?: Touched | undefined;
}

/** A stored name that does not end with this byte is only a writer's name. */
export const FACTS_END = 0x29;

const LIVES = " (life ";
const TOUCHED = " (touched by ";
const WITH_TOUCH = /^(.*) \(touched by (.*): ([0-9a-f]{16}:[1-9][0-9]{0,9})(?:, expiring since ([0-9a-f]{16}:[1-9][0-9]{0,9}))?\)$/s;

export function storedName({ writer, lives, touched }: NameFacts): string {
  const name = lives === undefined ? writer : `${writer}${LIVES}${lives})`;
  if (touched === undefined) return name;
  const since = touched.expiringSince === undefined ? "" : `, expiring since ${formatDot(touched.expiringSince)}`;
  return `${name}${TOUCHED}${touched.by}: ${formatDot(touched.original)}${since})`;
}

export function nameFits(facts: NameFacts, bytesMax: number): boolean {
  const { writer, lives = "", touched } = facts;
  // A character of the writer's name takes at most three bytes, so most names need not be built.
  if (touched === undefined && 3 * writer.length + LIVES.length + lives.length + 1 <= bytesMax) return true;
  return Buffer.byteLength(storedName(facts)) <= bytesMax;
}

/** Undefined if the text is only a writer's name. */
export function factsIn(name: string): NameFacts | undefined {
  if (name.charCodeAt(name.length - 1) !== FACTS_END) return undefined;
  const copy = touchIn(name);
  if (copy === undefined) return livesIn(name);
  const continued = livesIn(copy.writer);
  return { writer: continued?.writer ?? copy.writer, lives: continued?.lives, touched: copy.touched };
}

function livesIn(name: string): NameFacts | undefined {
  if (name.charCodeAt(name.length - 1) !== FACTS_END) return undefined;
  const at = name.indexOf(LIVES);
  if (at >= 0) return { writer: name.slice(0, at), lives: name.slice(at + LIVES.length, -1) as Lives };
  // Up to 0.13.0, a version of the TTL was stored in the same place.
  const [, writer] = /^(.*) \((?:kept )?ttl version \d+\)$/s.exec(name) ?? [];
  return writer === undefined ? undefined : { writer };
}

function touchIn(name: string): NameFacts | undefined {
  if (!name.includes(TOUCHED)) return undefined;
  const [, writer, by, originalText, sinceText] = WITH_TOUCH.exec(name) ?? [];
  const original = originalText === undefined ? undefined : dotIn(originalText);
  const expiringSince = sinceText === undefined ? undefined : dotIn(sinceText);
  if (writer === undefined || by === undefined || original === undefined) return undefined;
  if (sinceText !== undefined && expiringSince === undefined) return undefined;
  return { writer, touched: { original, by, expiringSince } };
}

function dotIn(text: string): Dot | undefined {
  const counter = Number(text.slice(17));
  return counter > COUNTER_MAX ? undefined : { incarnation: incarnationIn(text.slice(0, 16)), counter };
}

const COUNT_BYTES = 4;
const DOT_BYTES = 12;

export function termValue(values: readonly { readonly dot: Dot }[], lives: Lives): Uint8Array {
  const writer = new ByteWriter(COUNT_BYTES + DOT_BYTES * values.length + lives.length);
  writer.uint32(values.length);
  for (const { dot } of values) {
    writer.uint32(dot.counter);
    writer.fixedChars(dot.incarnation);
  }
  writer.fixedChars(lives);
  return writer.view();
}

/** Its life has a new name, from `stamp`, but begins at `beganMs`. */
export function zeroValue(beganMs: number, { ms, tick }: Stamp, counter: string): Uint8Array {
  return Buffer.from(`\0\0\0\0${beganMs.toString(36)}.${ms.toString(36)}-${tick}${counter}`, "latin1");
}

export function isZeroValue(term: Uint8Array): boolean {
  return uint32At(term, 0) === 0;
}

/** The encoded counter in the value of a zero. */
export function counterIn(zero: Uint8Array): Uint8Array {
  return zero.subarray(zero.indexOf("{".charCodeAt(0)));
}

/** Also of a zero. */
export function livesOfTerm(term: Uint8Array): Lives {
  const end = isZeroValue(term) ? term.length - counterIn(term).length : term.length;
  return charsOfBytes(term, dotsEnd(term), end) as Lives;
}

export function termNames(term: Uint8Array, dot: Dot): boolean {
  for (let at = COUNT_BYTES, end = dotsEnd(term); at + DOT_BYTES <= end; at += DOT_BYTES)
    if (uint32At(term, at) === dot.counter && knownChars(term, at + 4, 8) === dot.incarnation) return true;
  return false;
}

function dotsEnd(term: Uint8Array): number {
  return Math.min(term.length, COUNT_BYTES + DOT_BYTES * uint32At(term, 0));
}

/** A collection's TTL. */
export interface Ttl {
  /** 0 for a creation. Otherwise it is odd with a deadline, and even without one. */
  readonly version: number;
  /** 0 for never. */
  readonly expiresAtMs: number;
}

interface Typed {
  readonly contentType: string;
}

const TTL_TYPE = "text/plain";

/** The content that begins a generation. */
export const CREATION = { contentType: TTL_TYPE, value: ttlValue({ version: 0, expiresAtMs: 0 }) } as const;

export function ttlValue({ version, expiresAtMs }: Ttl): Uint8Array {
  return Buffer.from(`${version} ${expiresAtMs}`);
}

/** Any other text counts as a creation. */
export function ttlIn(text: string): Ttl {
  const [, version = "0", atMs = "0"] = /^(\d{1,15}) (\d{1,15})$/.exec(text) ?? [];
  return { version: Number(version), expiresAtMs: Number(atMs) };
}

/** If not all of `seen` fit, the last ones are kept. */
export function ttlType(generation: Generation, seen: readonly Dot[], bytesMax: number): string {
  let contentType = `${TTL_TYPE}; generation="${generation}"`;
  for (const dot of seen.toReversed()) {
    const longer = `${contentType}; seen="${formatDot(dot)}"`;
    if (longer.length <= bytesMax) contentType = longer;
  }
  return contentType;
}

/** Undefined if the TTL's writer has named none. */
export function generationNamedBy({ contentType }: Typed): Generation | undefined {
  return /; generation="(\d+\.\d+[^"]*)"/.exec(contentType)?.[1] as Generation | undefined;
}

/** A version vector of the members that the TTL's writer had seen. It may be incomplete. */
export function seenBy({ contentType }: Typed): Dot[] {
  return Array.from(contentType.matchAll(/; seen="([0-9a-f]{16}):(\d+)"/g), ([, incarnation, counter]) => ({
    incarnation: incarnationIn(incarnation!),
    counter: Number(counter),
  }));
}

export function generationCreatedBy(dot: Dot, { ms, tick }: Stamp): Generation {
  return `${ms}.${tick}.${formatDot(dot).slice(0, 8)}` as Generation;
}

/** For a generation of which only the time is known. */
export function generationAt(ms: number): Generation {
  return `${ms}.0` as Generation;
}

export function creationStampOf(generation: Generation): Stamp {
  const [ms, tick] = generation.split(".");
  return { ms: Number(ms), tick: Number(tick) };
}

/** When a collection was created, and the time until which other nodes may have written to it. */
export interface Lifetime {
  readonly beganMs: number;
  readonly endedMs: number;
}

const RENEWAL_TYPE = "application/octet-stream; renews=";

export function renewalType({ beganMs, endedMs }: Lifetime): string {
  return `${RENEWAL_TYPE}${beganMs}-${endedMs}`;
}

export function isRenewal({ contentType }: Typed): boolean {
  return contentType.startsWith(RENEWAL_TYPE);
}

/** That of the collection which a renewal hides (lib/core/collections/renewals.ts). */
export function lifetimeOf({ contentType }: Typed): Lifetime {
  const [beganMs, endedMs] = contentType.slice(RENEWAL_TYPE.length).split("-").map(Number);
  return { beganMs: beganMs || 0, endedMs: endedMs || 0 };
}
