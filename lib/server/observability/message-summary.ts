/** Summarises a peer message for the event stream. A summary contains key names and counts, never values. */
import type { Context } from "../../core/data/context.ts";
import { Digest, storeHash } from "../../core/data/digest.ts";
import { formatIncarnation } from "../../core/data/dot.ts";
import { keyFromBytes, type EntryKey } from "../../core/data/layout.ts";
import { isMemberKey, nameOfEntry } from "../../core/data/reserved-keys.ts";
import type { Message, WireEntry } from "../../core/wire/message.ts";

const NAMES_MAX = 10;
const WRITERS_MAX = 64;
const RANGES_MAX = 8;

export function summarizeMessage(message: Message): object {
  switch (message.kind) {
    case "ping":
    case "pong":
      return { hash: hashIn(message) };
    case "push":
      return entriesIn(message.entries);
    case "push-ack":
      return { accepted: message.accepted };
    case "repair-request":
      return { seen: seenIn(message.seen), ...(message.bytesMax === 0 && { compares: true }) };
    case "repair-answer":
      return { ...entriesIn(message.entries), more: message.more };
    case "read-request":
      return { key: keyFromBytes(message.key) };
    case "read-answer":
      return { key: keyFromBytes(message.entry.key) };
    case "publish":
      return { publications: message.publications.length };
    case "heartbeat":
    case "heartbeat-ack":
      return { role: message.state.role, term: message.state.claim.term };
    case "publish-ack":
      return {};
    case "bundle":
    case "bundle-answer":
      return {
        parts: message.parts
          .slice(0, NAMES_MAX)
          .map(({ partition, message: part }) => ({ partition, ...(part && { kind: part.kind, ...summarizeMessage(part) }) })),
      };
  }
}

/** The store hash of the sender of a ping or pong, as its /store/hash reports it. */
export function hashIn(message: Message): string | undefined {
  if (message.kind !== "ping" && message.kind !== "pong") return undefined;
  // The summary of a partitioned node covers only its own copies.
  if (message.extras?.ring !== undefined) return undefined;
  return storeHash(Digest.fromHash(message.summary.root), message.summary.count, message.extras?.duplicates?.get(0));
}

/** The counters seen from each writer, such as "1-3,5". With too many writers, only the most recently added ones are listed. */
export function seenIn(context: Context): Record<string, string> {
  const seen: Record<string, string> = {};
  let known = context.incarnationCount;
  for (const incarnation of context.incarnations()) {
    if (known-- > WRITERS_MAX) continue;
    const ranges = context.rangesWithin(incarnation, 1, Infinity, RANGES_MAX + 1);
    const parts: string[] = [];
    for (let i = 0; i < ranges.length && parts.length < RANGES_MAX; i += 2)
      parts.push(ranges[i] === ranges[i + 1] ? String(ranges[i]) : `${ranges[i]}-${ranges[i + 1]}`);
    if (ranges.length > 2 * RANGES_MAX) parts.push("…");
    seen[formatIncarnation(incarnation)] = parts.join(",");
  }
  return seen;
}

export function namesOf(keys: Iterable<EntryKey>): string[] {
  return [...new Set([...keys].map(nameOfEntry))];
}

function entriesIn(entries: readonly WireEntry[]): object {
  const puts = new Set<string>();
  const deletes = new Set<string>();
  const shrunk = new Set<string>();
  for (const { key, record } of entries) {
    // Removing a member changes its key, and need not delete it.
    const names = record.length === 0 && !isMemberKey(key) ? deletes : puts;
    if (record.length === 0 && names === puts && puts.size < NAMES_MAX) shrunk.add(nameOfEntry(key));
    if (names.size < NAMES_MAX) names.add(nameOfEntry(key));
    else if (puts.size + deletes.size >= 2 * NAMES_MAX) break;
  }
  return { entries: entries.length, puts: [...puts], deletes: [...deletes], ...(shrunk.size > 0 && { shrunk: [...shrunk] }) };
}
