/** Assembles all client methods into the object that `connect` returns. */
import { createCalls } from "./calls.ts";
import { createConflictCalls, showingFirstValue } from "./conflicts.ts";
import { inDatabase } from "./databases.ts";
import { countKeys } from "./list.ts";
import { createLock } from "./lock.ts";
import { createMemberCalls } from "./members.ts";
import { createMirror } from "./mirror.ts";
import { statusOf, type Nodes } from "./nodes.ts";
import { createPartCalls } from "./parts.ts";
import { createSessionMemory } from "./session.ts";
import type { Connection } from "./types.ts";
import { createWatch } from "./watch.ts";

export function createConnection(cluster: Nodes, database = 0): Connection {
  const nodes = inDatabase(cluster, database);
  const single = showingFirstValue(nodes);
  const calls = createCalls(single, undefined);
  return {
    ...calls,
    ...createPartCalls(single),
    ...createConflictCalls(nodes, calls),
    ...createMemberCalls(nodes),
    database: (other) => createConnection(cluster, other) as never,
    count: (options) => countKeys(nodes, options),
    watch: createWatch(nodes),
    mirror: createMirror(nodes, calls),
    lock: createLock(nodes),
    status: ({ signal } = {}) => statusOf(nodes, signal),
    session(state) {
      const memory = createSessionMemory(state);
      return { ...createCalls(single, memory), ...createPartCalls(single, memory), save: () => memory.save() };
    },
  };
}
