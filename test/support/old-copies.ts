/** Stores of earlier releases hold copies of values where this one writes terms (lib/core/store/copies.ts). */
import { dotsOf } from "../../lib/core/data/entry.ts";
import { isTerm, withoutTerms } from "../../lib/core/data/lives.ts";
import type { Store } from "../../lib/core/store/store.ts";

/** Makes the store change a TTL by a copy of the value. Only for keys without a conflict. */
export function changeTtlsByCopy(store: Store): void {
  const put = store.put.bind(store);
  store.put = (key, write, nowMs, before) => {
    if (!isTerm(write)) return put(key, write, nowMs, before);
    const copies = withoutTerms(store.read(key));
    const { contentType, value } = copies[0]!;
    return put(key, { ...write, contentType, value, observed: dotsOf(copies), copies }, nowMs);
  };
}
