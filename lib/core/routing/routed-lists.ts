/** Lists and counts over all sources. If one source fails, the whole call fails, unless the caller can do without agreed keys. */
import { ConcordError } from "../errors.ts";
import type { KvCountOptions, KvListing, KvListOptions } from "../interface/kv.ts";
import { andThen, isInEtcd, type MaybePromise, type RemoteListing, type RemoteRangeOptions, type Source } from "../interface/remote.ts";
import { keepPage } from "./kept-pages.ts";
import { mergePages, restOfPage } from "./merged-pages.ts";
import type { Sources } from "./sources.ts";

/** Returns the next page on each call, until a page has no cursor. */
export type Pager = () => MaybePromise<KvListing>;

export interface Total {
  readonly count: number;
  readonly isComplete: boolean;
}

/** Awaited between the steps of a count, so that other work can run. False stops the count. */
export type BetweenSteps = () => MaybePromise<boolean>;

type List = (source: Source) => MaybePromise<RemoteListing>;

/** Leaves the agreed keys out while they cannot be reached, and is told why. */
export type OnUnavailable = (why: string) => void;

/** Gives `empty` in place of a failure that `onUnavailable` accepts. */
export function unlessUnavailable<T>(source: Source, result: MaybePromise<T>, empty: T, onUnavailable?: OnUnavailable): MaybePromise<T> {
  if (onUnavailable === undefined || !isInEtcd(source)) return result;
  return Promise.resolve(result).catch((error: unknown) => {
    if (!(error instanceof ConcordError && error.code === "unavailable")) throw error;
    onUnavailable(error.message);
    return empty;
  });
}

/** One page of keys, or of conflicts. */
export function listAll(
  sources: Sources,
  options: RemoteRangeOptions,
  list: List,
  more: readonly Source[] = [],
): MaybePromise<RemoteListing> {
  const covering = [...sources.covering(options.prefix ?? ""), ...more];
  if (covering.length === 1 && covering[0] === sources.local) return list(sources.local);
  const pageOf = async (source: Source): Promise<RemoteListing> => {
    const listed = list(source);
    const page = listed instanceof Promise ? await listed : keepPage(listed);
    // A node that joins late may bring keys under an agreed prefix. Reads do not show them, so lists must not either.
    return isInEtcd(source) ? page : { ...page, entries: page.entries.filter(({ key }) => !isInEtcd(sources.of(key))) };
  };
  return Promise.all(covering.map(pageOf)).then((pages) => {
    const revision = pages.find((page) => page.revision !== undefined)?.revision;
    return { ...mergePages(pages, options), ...(revision !== undefined && { revision }) };
  });
}

export interface PagerOptions extends KvListOptions {
  /** Reads a source that has revisions at one revision. That fails if the source discards the revision meanwhile, as a full etcd does. */
  readonly atOneRevision?: boolean;
  /** Also lists these, whose keys may overlap with the others'. */
  readonly more?: readonly Source[];
}

/** Where a pager stands. */
interface PagerPosition {
  readonly request: RemoteRangeOptions;
  /** What each remote source gave for the last page. Merging has used only the start of it. */
  readonly received: ReadonlyMap<Source, KvListing>;
}

/** Keeps what a source has sent beyond the page, instead of fetching it again. */
export function createPager(sources: Sources, { atOneRevision = false, more, ...options }: PagerOptions): Pager {
  let position: PagerPosition = { request: options, received: new Map() };
  return () => {
    const { request } = position;
    const received = new Map<Source, KvListing>();
    const listRemote = async (source: Source): Promise<RemoteListing> => {
      const page = await (usableRest(position, source) ?? source.list(request));
      received.set(source, page);
      return page;
    };
    // The keys of this node change as partitions move, so they are always read anew.
    const list: List = (source) => (source === sources.local ? source.list(request) : listRemote(source));
    return andThen(listAll(sources, request, list, more), (page) => {
      const revision = atOneRevision ? (request.revision ?? page.revision) : undefined;
      if (page.cursor !== undefined) position = { request: { ...options, after: page.cursor, revision }, received };
      return page;
    });
  };
}

/** The unused part of a source's last page, if it reaches the source's end or fills over half a page. */
function usableRest({ request, received }: PagerPosition, source: Source): KvListing | undefined {
  const last = received.get(source);
  const rest = last && restOfPage(last, request.after!);
  if (rest === undefined) return undefined;
  return rest.cursor === undefined || rest.entries.length * 2 > request.limit ? rest : undefined;
}

export async function countAll(
  sources: Sources,
  options: KvCountOptions,
  between: BetweenSteps,
  onUnavailable?: OnUnavailable,
): Promise<Total> {
  const { prefix = "" } = options;
  const none: Total = { count: 0, isComplete: true };
  const totals = await Promise.all(
    sources.covering(prefix).map(async (source) => unlessUnavailable(source, countAt(source, options, between), none, onUnavailable)),
  );
  return { count: totals.reduce((sum, { count }) => sum + count, 0), isComplete: totals.every(({ isComplete }) => isComplete) };
}

async function countAt(source: Source, options: KvCountOptions, between: BetweenSteps): Promise<Total> {
  const { prefix = "" } = options;
  let { count, next } = await source.count(options);
  while (next !== undefined && (await between())) {
    const step = await source.count({ prefix, start: next });
    count += step.count;
    next = step.next;
  }
  return { count, isComplete: next === undefined };
}

export interface DrawOptions {
  readonly prefix: string;
  /** Keys that are not stored, and have the same chance. */
  readonly others: readonly string[];
  /** Like Math.random. */
  readonly random: () => number;
}

/** etcd cannot find a rank, so its key is one of this first page. */
const DRAWN_PAGE = { limit: 1_000, bytesMax: 8 * 1024 * 1024, omitsMembers: true, omitsVersions: true } as const;

/** The key at a random rank among those that `countAll` counts. It may have expired. */
export async function drawKey(
  sources: Sources,
  { prefix, others, random }: DrawOptions,
  between: BetweenSteps,
): Promise<string | undefined> {
  const counted = await Promise.all(
    sources.covering(prefix).map(async (source) => ({ source, ...(await countAt(source, { prefix }, between)) })),
  );
  let rank = Math.floor(random() * counted.reduce((sum, { count }) => sum + count, others.length));
  for (const { source, count } of counted) {
    if (rank < count) {
      const { key } = await source.count({ prefix, rank });
      if (key !== undefined) return key;
      const { entries } = await source.list({ prefix, ...DRAWN_PAGE });
      return entries[Math.floor(random() * entries.length)]?.key;
    }
    rank -= count;
  }
  return others[rank];
}
