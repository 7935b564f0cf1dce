/** Lists and counts over this node and the remote sources. If one source fails, the whole call fails. */
import type { Kv, KvCount, KvCountOptions, KvListing, KvListOptions } from "../interface/kv.ts";
import type { KeyRouter, RemoteKv, RemoteListing, RemoteRangeOptions } from "../interface/remote.ts";
import { keepPage } from "./kept-pages.ts";
import { mergePages, restOfPage } from "./merged-pages.ts";

/** Returns the next page on each call, until a page has no cursor. */
export type Pager = () => KvListing | Promise<KvListing>;

export interface Total {
  readonly count: number;
  readonly isComplete: boolean;
}

/** Awaited between the steps of a count, so that other work can run. False stops the count. */
export type BetweenSteps = () => boolean | Promise<boolean>;

type List = (source: Pick<Kv | RemoteKv, "list" | "conflicts">) => RemoteListing | Promise<RemoteListing>;

/** One page of keys, or of conflicts. */
export async function listAll(kv: Kv, router: KeyRouter, options: RemoteRangeOptions, list: List): Promise<RemoteListing> {
  const { prefix = "" } = options;
  const sources = [...(router.covers?.(prefix) === true ? [] : [undefined]), ...router.sources(prefix)];
  const pageOf = async (source: RemoteKv | undefined): Promise<RemoteListing> => {
    const page = list(source ?? kv);
    return withoutStrayKeys(router, source, page instanceof Promise ? await page : keepPage(page));
  };
  const pages = await Promise.all(sources.map(pageOf));
  const revision = pages.find((page) => page.revision !== undefined)?.revision;
  return { ...mergePages(pages, options), ...(revision !== undefined && { revision }) };
}

/** A node that joins late may bring keys under an agreed prefix. Reads do not show them, so lists must not either. */
function withoutStrayKeys(router: KeyRouter, source: RemoteKv | undefined, page: RemoteListing): RemoteListing {
  return source?.kind === "agreed" ? page : { ...page, entries: page.entries.filter(({ key }) => router.route(key)?.kind !== "agreed") };
}

/** Reads a source that has revisions at one revision. It keeps what a source has sent beyond the page, instead of fetching it again. */
export function createPager(kv: Kv, router: KeyRouter | undefined, options: KvListOptions): Pager {
  let request: RemoteRangeOptions = options;
  let fetched = new Map<unknown, KvListing>();
  const advance = (page: RemoteListing): KvListing => {
    if (page.cursor !== undefined) request = { ...options, after: page.cursor, revision: request.revision ?? page.revision };
    return page;
  };
  if (router === undefined) return () => advance(kv.list(request));
  return () => {
    const earlier = fetched;
    fetched = new Map();
    const list: List = (source) => {
      // The keys of this node change as partitions move, so they are always read anew.
      if (source === kv) return kv.list(request);
      const last = earlier.get(source);
      const rest = last && restOfPage(last, request.after!);
      const isEnough = rest !== undefined && (rest.cursor === undefined || rest.entries.length * 2 > options.limit);
      return Promise.resolve(isEnough ? rest : source.list(request)).then((page) => (fetched.set(source, page), page));
    };
    return listAll(kv, router, request, list).then(advance);
  };
}

export async function countAll(kv: Kv, router: KeyRouter | undefined, options: KvCountOptions, between: BetweenSteps): Promise<Total> {
  const { prefix = "" } = options;
  const sources = [...(router?.covers?.(prefix) === true ? [] : [kv]), ...(router?.sources(prefix) ?? [])];
  const totals = await Promise.all(
    sources.map(async (source): Promise<Total> => {
      let { count, next }: KvCount = await source.count(options);
      while (next !== undefined && (await between())) {
        const step: KvCount = await source.count({ prefix, start: next });
        count += step.count;
        next = step.next;
      }
      return { count, isComplete: next === undefined };
    }),
  );
  return { count: totals.reduce((sum, { count }) => sum + count, 0), isComplete: totals.every(({ isComplete }) => isComplete) };
}
