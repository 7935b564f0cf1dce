/** Turns results into data that can travel, and back. A node's own values compute most properties on demand. */
import { membersInJson } from "../../core/collections/member-json.ts";
import { sourceOf, type Held } from "../../core/collections/source.ts";
import { CollectionView } from "../../core/collections/view.ts";
import { resolvesOf } from "../../core/data/token.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Collection, CollectionResult, CollectionMember } from "../../core/interface/collections.ts";
import type { FeedOutcome } from "../../core/interface/feed.ts";
import type { KvEvent, KvListing, KvValue, KvWhy, KvWhyWrite } from "../../core/interface/kv.ts";
import type { RemoteReceipt, RemoteSnapshot } from "../../core/interface/remote.ts";

export interface SentValue extends Omit<KvValue, "value" | "collection"> {
  /** Undefined for a collection whose members were left out. */
  readonly value: Uint8Array | undefined;
  readonly collection: Pick<Collection, "type" | "count"> | undefined;
  /** Takes the place of `value` in a partial alternative, which no receiver must mistake for the whole collection. */
  readonly part?: Uint8Array;
}

/** The same shapes, with values of the type V. */
interface Snapshot<V> {
  readonly values: readonly (V | undefined)[];
  readonly siblings?: readonly (readonly V[])[] | undefined;
  readonly copies: number;
}
type Receipt<V> = Omit<RemoteReceipt, "values"> & { readonly values?: readonly (V | undefined)[] | undefined };
type Listing<V> = Omit<KvListing, "entries"> & { readonly entries: readonly { readonly key: string; readonly value: V }[] };
type Why<V> = Omit<KvWhy, "shown" | "writes"> & {
  readonly shown: V | undefined;
  readonly writes: readonly (Omit<KvWhyWrite, "value"> & { readonly value: V })[];
};

export type SentSnapshot = Snapshot<SentValue>;
export type SentReceipt = Receipt<SentValue>;
export type SentListing = Listing<SentValue>;
export type SentWhy = Why<SentValue>;
export type SentEvent = Omit<KvEvent, "value"> & { readonly value: SentValue | undefined };

/** The members of a collection of more than `collectionBytesMax` are left out. */
export function sentValue(value: KvValue, collectionBytesMax = Infinity): SentValue {
  const { contentType, token, tag, dot, siblings, rule, expiresAtMs, expiresInMs, writer, writtenMs, writtenTick = 0 } = value;
  const { collection, approximateBytes } = value;
  const contested = siblings > 1 ? value.contested : undefined;
  const isPart = resolvesOf(token) === "some";
  const isLeftOut = collection !== undefined && (approximateBytes ?? 0) > collectionBytesMax;
  const partsExpireAtMs = rule === "fields" && !isLeftOut ? value.partsExpireAtMs : undefined;
  return {
    ...{ contentType, token, tag, dot, siblings, rule, expiresAtMs, expiresInMs, writer, writtenMs, writtenTick, approximateBytes },
    value: isLeftOut || isPart ? undefined : value.value,
    ...(isPart && { part: value.value }),
    ...(contested !== undefined && { contested }),
    collection: collection && { type: collection.type, count: collection.count },
    ...(partsExpireAtMs !== undefined && partsExpireAtMs.size > 0 && { partsExpireAtMs, partsExpireInMs: value.partsExpireInMs! }),
  };
}

/** Reads no member of a collection. */
export function withoutVersion(value: KvValue): SentValue {
  const { collection, contentType, siblings, rule, expiresAtMs, expiresInMs, approximateBytes } = value;
  if (collection === undefined) return sentValue(value);
  const noVersion = { token: "", tag: "", dot: "", writer: "", writtenMs: 0 };
  const head = { type: collection.type, count: collection.count };
  return { ...noVersion, contentType, siblings, rule, expiresAtMs, expiresInMs, approximateBytes, value: undefined, collection: head };
}

export function receivedValue(sent: SentValue): KvValue {
  const { part, value = part, collection: head } = sent;
  if (head === undefined) return (part === undefined ? sent : { ...sent, value }) as KvValue;
  const json = (): Uint8Array => {
    if (value !== undefined) return value;
    throw new ConcordError("too-large", "the members of this collection were not sent along; read its key");
  };
  let parsed: Collection | undefined;
  const members = (): Held[] => {
    const all = membersInJson(head.type, Buffer.from(json()).toString("utf8")) ?? [];
    // JSON has no positions, and elements without an id of their own would count as one.
    return head.type === "list" ? all.map((element, at) => ({ ...element, id: String(at).padStart(12, "0") })) : all;
  };
  const view = (): Collection => (parsed ??= new CollectionView(sourceOf(head.type, members())));
  return {
    ...sent,
    get value() {
      return json();
    },
    collection: {
      ...head,
      get: (name) => view().get(name),
      members: (range) => view().members(range),
      countIn: (range) => view().countIn(range),
      slice: (...range) => view().slice(...range),
      rank: (name) => view().rank(name),
      random: (...choice) => view().random(...choice),
    },
  };
}

type Convert<A, B> = (value: A) => B;

export function mapSnapshot<A, B>(
  { values, siblings, copies }: Snapshot<A>,
  convert: Convert<A, B>,
): Snapshot<B> & Pick<RemoteSnapshot, "copies"> {
  return { values: mapValues(values, convert), siblings: siblings?.map((some) => some.map((value) => convert(value))), copies };
}

export function mapReceipt<A, B>({ changed, tokens, tags, copies, collections, values }: Receipt<A>, convert: Convert<A, B>): Receipt<B> {
  const results = collections?.map((result) => result && sentResult(result));
  return { changed, tokens, tags, copies, collections: results, values: values && mapValues(values, convert) };
}

export function mapListing<A, B>(page: Listing<A>, convert: Convert<A, B>): Listing<B> {
  return { ...page, entries: page.entries.map(({ key, value }) => ({ key, value: convert(value) })) };
}

export function mapOutcome<A, B>(outcome: FeedOutcome<A>, convert: Convert<A, B>): FeedOutcome<B> {
  if (outcome.kind !== "page") return outcome;
  return { ...outcome, changes: outcome.changes.map((change) => ({ ...change, value: mapValues([change.value], convert)[0] })) };
}

export function mapWhy<A, B>(why: Why<A>, convert: Convert<A, B>): Why<B> {
  const [shown] = mapValues([why.shown], convert);
  return { ...why, shown, writes: why.writes.map((write) => ({ ...write, value: convert(write.value) })) };
}

function mapValues<A, B>(values: readonly (A | undefined)[], convert: Convert<A, B>): (B | undefined)[] {
  return values.map((value) => (value === undefined ? undefined : convert(value)));
}

function sentResult({ count, outcomes }: CollectionResult): CollectionResult {
  const sent = ({ name, value, score, expiresAtMs, json }: CollectionMember): CollectionMember => ({
    name,
    value,
    score,
    expiresAtMs,
    json,
  });
  return { count, outcomes: outcomes.map(({ before, after }) => ({ before: before && sent(before), after: after && sent(after) })) };
}
