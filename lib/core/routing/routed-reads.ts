/** Fetches the keys of a request that are stored elsewhere, so that the request can then read all of its keys synchronously. */
import type { Kv, KvValue } from "../interface/kv.ts";
import type { KeyRouter, RemoteKv, RemoteReadOptions } from "../interface/remote.ts";
import { callsOf, isElsewhere, MOVES_MAX, sharesOf } from "./spread.ts";

export interface FetchOptions extends Omit<RemoteReadOptions, "token"> {
  /** For each key: a token that its value must include. */
  readonly tokens?: readonly (string | undefined)[] | undefined;
}

/** Read from it at once: the keys of this node are read live, and may move away. */
export interface KeyReader extends Pick<Kv, "get" | "siblings"> {
  /** True for a key that was not fetched because `bytesMax` was reached. */
  isLeftOut?(key: string): boolean;
}

interface Fetched {
  readonly value: KvValue | undefined;
  readonly siblings: readonly KvValue[] | undefined;
}

/** Lets this node catch up with other nodes, if the options ask for it. */
export function refreshKeys(kv: Kv, keys: readonly string[], { copies = 1, tokens }: FetchOptions): Promise<unknown> | undefined {
  if (copies === 1 && tokens?.some((token) => token !== undefined) !== true) return undefined;
  return Promise.all(
    keys.flatMap((key, at) => (copies > 1 || tokens?.[at] !== undefined ? kv.refresh(key, { copies, token: tokens?.[at] }) : [])),
  );
}

export async function fetchKeys(kv: Kv, router: KeyRouter, keys: readonly string[], options: FetchOptions): Promise<KeyReader> {
  const { tokens, ...readOptions } = options;
  const fetched = new Map<string, Fetched | "left out">();

  const read = async (source: RemoteKv, some: readonly string[], token?: string): Promise<number> => {
    const { values, siblings } = await source.read(some, { ...readOptions, token });
    some.forEach((key, at) => fetched.set(key, at < values.length ? { value: values[at], siblings: siblings?.[at] } : "left out"));
    return values.reduce((sum, value) => sum + (value?.value.length ?? 0), 0);
  };

  const fetchShare = async (source: RemoteKv | undefined, positions: readonly number[]): Promise<unknown> => {
    const keysAt = (some: readonly number[]): string[] => some.map((at) => keys[at]!);
    if (source === undefined) return refreshKeys(kv, keysAt(positions), { ...readOptions, tokens: positions.map((at) => tokens?.[at]) });
    // A call takes one token. A linearizable read includes every token anyway, so its keys can stay together.
    const alone = new Set(source.kind === "agreed" && keys.length > 1 ? [] : positions.filter((at) => tokens?.[at] !== undefined));
    await Promise.all([...alone].map((at) => read(source, [keys[at]!], tokens![at])));
    const others = positions.filter((at) => !alone.has(at));
    let bytesLeft = options.bytesMax ?? Infinity;
    for (const call of others.length === 0 ? [] : callsOf({ source, positions: others })) {
      if (bytesLeft > 0) bytesLeft -= await read(source, keysAt(call));
      else for (const key of keysAt(call)) if (!fetched.has(key)) fetched.set(key, "left out");
    }
    return undefined;
  };

  for (let moves = 0; ; moves++) {
    try {
      await Promise.all(sharesOf(router, keys).map(({ source, positions }) => fetchShare(source, positions)));
      if (moves === MOVES_MAX || keys.every((key) => fetched.has(key) || router.route(key) === undefined)) break;
    } catch (error) {
      if (!isElsewhere(error) || moves === MOVES_MAX) throw error;
    }
  }

  return {
    isLeftOut: (key) => fetched.get(key) === "left out",
    get(key) {
      const found = fetched.get(key);
      return typeof found === "object" ? found.value : kv.get(key);
    },
    siblings(key) {
      const found = fetched.get(key);
      if (typeof found !== "object") return kv.siblings(key);
      return found.siblings ?? (found.value === undefined ? [] : [found.value]);
    },
  };
}
