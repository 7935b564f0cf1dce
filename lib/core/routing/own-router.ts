/** Adapts the router that an embedding program passes to its node. Its sources take operations in the public form. */
import type { KvOperation } from "../interface/kv.ts";
import { toKvOperation } from "../interface/operation.ts";
import type { KeyRouter, Source } from "../interface/remote.ts";

export function adaptRouter(router: KeyRouter<KvOperation>): KeyRouter {
  // Keys share a call only if their source is the same object.
  const adapted = new WeakMap<Source<KvOperation>, Source>();
  const adapt = (source: Source<KvOperation>): Source => {
    if (!adapted.has(source)) adapted.set(source, adaptSource(source));
    return adapted.get(source)!;
  };
  return {
    route(key) {
      const source = router.route(key);
      return source && adapt(source);
    },
    sources: (prefix) => router.sources(prefix).map(adapt),
    covers: (prefix) => router.covers?.(prefix) === true,
    slotOf: (key) => router.slotOf?.(key),
    watch: (prefix, watcher) => router.watch(prefix, watcher),
  };
}

function adaptSource(source: Source<KvOperation>): Source {
  const write: Source["write"] = (operations, options) => source.write(operations.map(toKvOperation), options);
  const get = (_: unknown, name: keyof Source): unknown => {
    const member: unknown = name === "write" ? write : Reflect.get(source, name);
    return typeof member === "function" ? member.bind(source) : member;
  };
  return new Proxy({}, { get }) as Source;
}
