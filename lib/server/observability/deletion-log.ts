/** Logs who has deleted many keys at once. A client that does so in a loop gets a few lines each minute, and a summary of the rest. */
import type { BulkDeletion } from "../../api/commands/command.ts";
import type { Log } from "../../core/ports.ts";
import type { NodePart } from "../parts.ts";

/** For each client and kind, so that one application's loop does not hide another mistake. */
const LINES_MAX = 5;
const PERIOD_MS = 60_000;

/** A deletion whose next request has not ended by then counts as abandoned. */
const NEXT_REQUEST_MS = 10_000;
const UNFINISHED_MAX = 100;

export function createDeletionLog(log: Log, nowMs = () => performance.now()): NodePart & { readonly add: (one: BulkDeletion) => void } {
  const unfinished = new Map<string, BulkDeletion & { readonly atMs: number }>();
  const groups = new Map<string, { deletions: number; unloggedKeys: number; largest?: BulkDeletion }>();
  let periodFromMs = nowMs();

  const report = (one: BulkDeletion): void => {
    const name = `${one.client.address} ${one.kind}`;
    const group = groups.get(name) ?? { deletions: 0, unloggedKeys: 0 };
    groups.set(name, group);
    if (++group.deletions <= LINES_MAX) return log.write("info", textOf(one));
    group.unloggedKeys += one.keys;
    if (one.keys > (group.largest?.keys ?? -1)) group.largest = one;
  };

  const flush = (atMs: number): void => {
    for (const [name, one] of unfinished) {
      if (atMs - one.atMs < NEXT_REQUEST_MS) continue;
      unfinished.delete(name);
      report(one);
    }
    if (atMs - periodFromMs < PERIOD_MS) return;
    for (const { deletions, unloggedKeys, largest } of groups.values()) {
      const sum = `the largest of ${deletions - LINES_MAX} more in the last minute, which together deleted ${unloggedKeys}`;
      if (largest !== undefined) log.write("info", `${textOf(largest)} (${sum})`);
    }
    groups.clear();
    periodFromMs = atMs;
  };

  return {
    add(part) {
      const name = textOf({ ...part, keys: 0 });
      const one = { ...part, keys: part.keys + (unfinished.get(name)?.keys ?? 0), atMs: nowMs() };
      unfinished.delete(name);
      if (part.mayContinue === true && unfinished.size < UNFINISHED_MAX) unfinished.set(name, one);
      else report(one);
    },
    onTick: () => flush(nowMs()),
    close: async () => flush(Infinity),
  };
}

function textOf({ client: { address = "this process" }, kind, scope, database, keys }: BulkDeletion): string {
  const place = database === undefined ? "all databases" : `database ${database}`;
  const quoted = scope === undefined ? "" : ` ${JSON.stringify(scope)}`;
  return `${address} deleted ${keys} ${keys === 1 ? "key" : "keys"} in ${place}: ${kind}${quoted}`;
}
