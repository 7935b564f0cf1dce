/** Checks that a touch never resurrects a value: at the end, no key shows a copy of a value that a client replaced or deleted. */
import { dotKey, type Dot, type DotKey } from "../../core/data/dot.ts";
import { decodeSiblings } from "../../core/data/codec.ts";
import { latestOf, type Sibling } from "../../core/data/entry.ts";
import { keyFromBytes, type EntryKey } from "../../core/data/layout.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

/** Checks only one holder of each key, because all are equal. Skipped if a disk lost data. */
export function checkTouches(world: World, holdersOf: (key: EntryKey) => readonly Machine[]): void {
  if (world.lastLossMs !== -Infinity) return;
  const { ledger } = world;
  const ended = new Map<DotKey, Dot>();
  for (const { isClients, state, observed, dot, sibling, key, node, wasPushed } of ledger.records) {
    // Skip replacements with a TTL, which may have expired without a trace.
    if (!isClients || state !== "durable" || (sibling !== undefined && sibling.expiresAtMs !== 0)) continue;
    // Without a push, only the deleting node can remove a copy (lib/cluster/expiry/PROTOCOL.md, "A deletion beside an extension").
    if (sibling === undefined && !wasPushed && holdersOf(key).every(({ name }) => name !== node)) continue;
    // A touch within another command counts as a client's write, but does not end the value that it copies.
    for (const write of observed.map((seen) => writeOf(ledger.find(seen)?.sibling, seen)))
      if (write !== writeOf(sibling, dot)) ended.set(write, dot);
  }
  const keys = new Set<EntryKey>(ledger.records.map(({ key }) => key));
  for (const key of keys) {
    const { disk, running } = holdersOf(key)[0]!;
    const record = disk.entry(key);
    const shown = record === undefined ? undefined : latestOf(decodeSiblings(record), running!.clock.now().wallMs);
    if (shown?.touched === undefined) continue;
    const by = ended.get(writeOf(shown, shown.dot));
    if (by === undefined) continue;
    const name = ledger.label(shown.touched.original);
    const ender = ledger.label(by);
    world.fail(
      "touch-brought-back",
      `${keyFromBytes(key)} shows ${name} again, which ${ender} had replaced or deleted, because of a touch`,
    );
  }
}

function writeOf(sibling: Sibling | undefined, dot: Dot): DotKey {
  const { incarnation, counter } = sibling?.touched?.original ?? dot;
  return dotKey(incarnation, counter);
}
