/**
 * Two in-memory PouchDB databases that `sync` over HTTP (pouchdb-server.ts) with default settings. They were synced before, so both have
 * checkpoints.
 *
 * PouchDB reads the peer's change log since the last checkpoint instead of comparing states. The cost depends only on the changes, unless a
 * checkpoint is lost. Each document carries its revision history, and deleted documents are kept forever.
 */
import HttpAdapter from "pouchdb-adapter-http";
import MemoryAdapter from "pouchdb-adapter-memory";
import PouchDB, { type Database } from "pouchdb-core";
import replication from "pouchdb-replication";
import { openProxy } from "../../support/proxy.ts";
import type { Teardown } from "../../support/teardown.ts";
import { startPouchServer } from "./pouchdb-server.ts";
import { parts, startWatch, untilQuiet, type Measured, type System } from "./system.ts";
import type { Change } from "./workload.ts";

const WRITES = 1_000;

PouchDB.plugin(MemoryAdapter).plugin(HttpAdapter).plugin(replication);

export async function createPouchdb(t: Teardown): Promise<System> {
  const sides = { a: new PouchDB("a", { adapter: "memory" }), b: new PouchDB("b", { adapter: "memory" }) };
  const server = await startPouchServer(sides.b, "b");
  const link = await openProxy(t, server.port);
  const bytes = (): number => link.bytes;
  const sync = async (options: { readonly batch_size?: number }): Promise<void> => {
    const remote = new PouchDB(`http://localhost:${link.port}/b`, { adapter: "http" });
    const { push, pull } = await sides.a.sync(remote, options);
    if (!push.ok || !pull.ok) throw new Error(`PouchDB: the replication failed: ${JSON.stringify([...push.errors, ...pull.errors])}`);
  };

  return {
    async load(before) {
      await write(
        sides.a,
        [...before].map(([key, value]) => ({ key, value })),
      );
      await sync({ batch_size: WRITES });
      // Sync again, so that each checkpoint also covers what the other direction wrote.
      await sync({});
    },
    async change(side, changes) {
      await write(sides[side], changes);
    },
    async reconcile(): Promise<Measured> {
      link.resetCounts();
      const before = server.requests();
      const watch = startWatch();
      await sync({});
      const times = watch();
      await untilQuiet(bytes);
      return { bytes: bytes(), messages: 2 * (server.requests() - before), ...times };
    },
    async contents(side) {
      const { rows } = await sides[side].allDocs({ include_docs: true });
      return new Map(rows.map(({ id, doc }) => [id, String(doc.value)]));
    },
    async close() {
      await server.close();
      await Promise.all([sides.a.close(), sides.b.close()]);
    },
  };
}

async function write(database: Database, changes: readonly Change[]): Promise<void> {
  for (const some of parts(changes, WRITES)) {
    const held = await database.allDocs({ keys: some.map(({ key }) => key) });
    const docs = some.map(({ key, value }, i) => {
      const revision = held.rows[i]?.value?.rev;
      return { _id: key, ...(revision === undefined ? {} : { _rev: revision }), ...(value === undefined ? { _deleted: true } : { value }) };
    });
    const results = await database.bulkDocs(docs);
    if (results.some((result) => result.error !== undefined)) throw new Error("PouchDB rejected a write");
  }
}
