/** Makes a follower refuse entries as if all values had the largest size. Real ones of that size would make a run too slow. */
import { siblingsIn } from "../../core/data/codec.ts";
import { includesDot } from "../../core/data/dot.ts";
import { dotsOf } from "../../core/data/entry.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Store } from "../../core/store/store.ts";
import type { World } from "../world/world.ts";
import { intercept } from "../intercept.ts";

export function refuseSiblings({ coverage }: World, store: Store): void {
  intercept(store, "merge", (merge, entry, theirs) => {
    if (store.history?.isMerging !== false) return merge();
    const arriving = dotsOf(siblingsIn(entry.record));
    const isNew = arriving.some((dot) => !store.context.has(dot));
    const stays = dotsOf(store.read(entry.key)).some((dot) => !theirs.has(dot) && !includesDot([...arriving, ...entry.gone], dot));
    if (!isNew || !stays) return merge();
    coverage.count("entry-refused");
    throw new ConcordError("overloaded", "the key has no room for another value");
  });
}
