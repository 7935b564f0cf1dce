/** Fetches the keys of a request that are stored elsewhere, so that the request can then read all of its keys synchronously. */
import type { Kv, KvValue } from "../interface/kv.ts";
import { isInEtcd, type RemoteReadOptions, type Source } from "../interface/remote.ts";
import type { Sources } from "./sources.ts";
import { spread, throwIfFailed } from "./spread.ts";

export interface FetchOptions extends Omit<RemoteReadOptions, "token"> {
  /** For each key: a token that its value must include. */
  readonly tokens?: readonly (string | undefined)[] | undefined;
}

/** Read from it at once: the keys of this node are read live, and may move away. */
export interface KeyReader extends Pick<Kv, "get" | "siblings"> {
  /** True for a key that was not fetched because `bytesMax` was reached. */
  isLeftOut?(key: string): boolean;
}

interface Wanted {
  readonly key: string;
  readonly token: string | undefined;
}

interface Fetched {
  readonly value: KvValue | undefined;
  readonly siblings: readonly KvValue[];
}

/** Without `kv`, the keys of this node are fetched like the others instead of being read live. */
export async function fetchKeys(kv: Kv | undefined, sources: Sources, keys: readonly string[], given: FetchOptions): Promise<KeyReader> {
  const { tokens, ...options } = given;
  const { copies = 1, bytesMax = Infinity } = options;
  /** Undefined for a key that was left out. */
  const fetched = new Map<string, Fetched | undefined>();
  const bytesFrom = new Map<Source, number>();

  const read = async (source: Source, some: readonly Wanted[], token?: string): Promise<void> => {
    const names = some.map(({ key }) => key);
    for (const key of names) if (!fetched.has(key)) fetched.set(key, undefined);
    if (names.length === 0 || (token === undefined && (bytesFrom.get(source) ?? 0) >= bytesMax)) return;
    const { values, siblings } = await source.read(names, { ...options, token });
    for (const [at, value] of values.entries()) {
      fetched.set(names[at]!, { value, siblings: siblings?.[at] ?? (value === undefined ? [] : [value]) });
      if (token === undefined && bytesMax !== Infinity) bytesFrom.set(source, (bytesFrom.get(source) ?? 0) + (value?.value.length ?? 0));
    }
  };

  const fetchFrom = async (source: Source, some: readonly Wanted[]): Promise<unknown> => {
    if (source === sources.local && kv !== undefined) {
      // A key may have moved here since an attempt to fetch it.
      for (const { key } of some) fetched.delete(key);
      const lagging = some.filter(({ token }) => copies > 1 || token !== undefined);
      return Promise.all(lagging.map(({ key, token }) => kv.refresh(key, { copies, token })));
    }
    // A call takes one token. A linearizable read includes every token anyway, so its keys can stay together.
    if (isInEtcd(source) && keys.length > 1) return read(source, some);
    await Promise.all(some.flatMap((one) => (one.token === undefined ? [] : read(source, [one], one.token))));
    const others = some.filter(({ token }) => token === undefined);
    return read(source, others);
  };

  const all = keys.map((key, at): Wanted => ({ key, token: tokens?.[at] }));
  let missing = all;
  while (missing.length > 0) {
    throwIfFailed(await spread(sources, missing, { isLoose: true }, fetchFrom), "read");
    // A key of this node may have moved away while the others were fetched.
    missing = all.filter(({ key }) => !fetched.has(key) && sources.of(key) !== sources.local);
  }

  return {
    isLeftOut: (key) => fetched.has(key) && fetched.get(key) === undefined,
    get: (key) => (fetched.get(key) ?? { value: kv?.get(key) }).value,
    siblings: (key) => fetched.get(key)?.siblings ?? kv?.siblings(key) ?? [],
  };
}
