/** This node as a source of keys. A holder answers forwarded requests with it. */
import type { KvValue } from "../interface/kv.ts";
import type { LocalKv } from "../interface/operation.ts";
import type { Gate, Source } from "../interface/remote.ts";

/** Each call reaches `kv` before it returns, so calls take effect in the order in which they were made. */
export function localSource(kv: LocalKv): Source {
  return {
    async read(keys, { copies = 1, token, withSiblings, bytesMax = Infinity } = {}) {
      const isRefreshed = copies > 1 || token !== undefined;
      const counts = isRefreshed ? await Promise.all(keys.map((key) => kv.refresh(key, { copies, token }))) : [];
      const values: (KvValue | undefined)[] = [];
      for (let bytes = 0; values.length < keys.length && bytes < bytesMax;) {
        values.push(kv.get(keys[values.length]!));
        if (bytesMax !== Infinity) bytes += values.at(-1)?.value.length ?? 0;
      }
      return {
        values,
        siblings: withSiblings === true ? values.map((_, at) => kv.siblings(keys[at]!)) : undefined,
        copies: counts.length === 0 ? 1 : Math.min(...counts),
      };
    },
    write: kv.apply,
    list: (options) => kv.list(options),
    count: (options) => kv.count(options),
    conflicts: (options) => kv.conflicts(options),
    why: async (key) => kv.why(key),
    holders: (key) => kv.holders(key),
  };
}

export function openGate(kv: LocalKv): Gate {
  const local = localSource(kv);
  return {
    isOpen: true,
    local,
    pass: (_, run) => run(),
    withCopies: (receipt) => receipt,
    confirmed: () => undefined,
    claim: () => undefined,
    keyless: () => local,
    whyCutOff: () => undefined,
    onCutOff: () => undefined,
    watch: (prefix, watcher) => kv.watch(prefix, (event) => watcher.onEvent(event)),
  };
}
