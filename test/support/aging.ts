/** Makes nodes old quickly. To the data, a restart is nothing but a new incarnation. */
import { DotSource } from "../../lib/core/store/dots-and-stamps.ts";
import { Store } from "../../lib/core/store/store.ts";
import type { Teardown } from "./teardown.ts";

/** More than a version token can name. */
export const MANY_RESTARTS = 140;

/** Until the teardown, every store of this process takes a new incarnation after each write batch. */
export function ageWithEachBatch(t: Teardown): void {
  const takeChanges = Reflect.get(Store.prototype, "takeChanges");
  Store.prototype.takeChanges = function (this: Store) {
    this.rotateIncarnation();
    return takeChanges.call(this);
  };
  t.teardown(() => void (Store.prototype.takeChanges = takeChanges));
}

/** Until the teardown, every store of this process leaves a gap in its context before each write, like one that was rebuilt. */
export function leaveGaps(t: Teardown): void {
  const next = Reflect.get(DotSource.prototype, "next");
  DotSource.prototype.next = function (this: DotSource, seen) {
    next.call(this, seen);
    return next.call(this, seen);
  };
  t.teardown(() => void (DotSource.prototype.next = next));
}
