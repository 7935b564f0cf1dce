/** Up to 0.13.0, a store listed the values with a TTL that were deleted (`d`) or overwritten (`o`), and the writes that a disk had lost (`l`). */
import { prefixEnd } from "../../core/data/layout.ts";
import type { StorageChange, StorageKey, StorageReader } from "../../core/ports.ts";
import { readPastDamage } from "../../core/rows/walk.ts";

export function dropEndedValues(store: StorageReader): StorageChange[] {
  const keys: StorageKey[] = [];
  for (const kind of ["d", "l", "o"])
    for (let from: StorageKey | undefined = kind; from !== undefined;) {
      const { rows, next } = readPastDamage(store, from, prefixEnd(kind), 4_096);
      keys.push(...rows.map(({ key }) => key));
      from = next;
    }
  return keys.map((key) => ({ key, value: undefined }));
}
