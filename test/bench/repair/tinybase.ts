// @ts-nocheck -- only `npm run bench` installs the packages that this file imports
/**
 * Two TinyBase MergeableStores that sync over WebSockets through TinyBase's relay server, uncompressed as by default. The proxy is between
 * the relay and side a, so it counts the traffic of a direct link.
 *
 * A MergeableStore compares hashes top-down, and sends the hashes of all rows of a table that differs. Two layouts are therefore measured:
 * one table with a row per key, and about √N tables of √N rows. Every cell has its own timestamp, and those of deleted rows are kept
 * forever.
 */
import { createMergeableStore, type MergeableStore } from "tinybase";
import { createWsSynchronizer, type WsSynchronizer } from "tinybase/synchronizers/synchronizer-ws-client";
import { createWsServer } from "tinybase/synchronizers/synchronizer-ws-server";
import { WebSocket, WebSocketServer } from "ws";
import { openProxy } from "../../support/proxy.ts";
import type { Teardown } from "../../support/teardown.ts";
import { freePort } from "../../support/ports.ts";
import { pollUntil, startWatch, untilQuiet, type CreateSystem, type Measured, type System } from "./system.ts";
import type { Change, Side } from "./workload.ts";

/** The default of 1 s is too short for a large table on a slow machine. */
const REQUEST_TIMEOUT_S = 120;

const CELL = "value";

/** Maps a key to its table. */
type TableOf = (key: string) => string;

export function createTinybase(tables: number): CreateSystem {
  const tableOf: TableOf = tables === 1 ? () => "store" : (key) => `t${Number(key.slice(3, 11)) % tables}`;
  return (t) => createSystem(t, tableOf);
}

async function createSystem(t: Teardown, tableOf: TableOf): Promise<System> {
  const stores: Readonly<Record<Side, MergeableStore>> = { a: createMergeableStore("a"), b: createMergeableStore("b") };
  const port = await freePort();
  const server = createWsServer(new WebSocketServer({ port, host: "127.0.0.1", perMessageDeflate: false }));
  const link = await openProxy(t, port);
  const synchronizers: WsSynchronizer<WebSocket>[] = [];
  let messages = 0;
  const count = (): void => void messages++;
  const bytes = (): number => link.bytes;
  const connect = async (side: Side, url: string): Promise<WsSynchronizer<WebSocket>> => {
    const counted = side === "a" ? count : undefined;
    const socket = new WebSocket(url, { perMessageDeflate: false });
    const synchronizer = await createWsSynchronizer(stores[side], socket, REQUEST_TIMEOUT_S, counted, counted);
    synchronizers.push(synchronizer);
    return synchronizer;
  };
  const hashes = (side: Side): string => JSON.stringify(stores[side].getMergeableContentHashes());
  const isEqual = (): boolean => hashes("a") === hashes("b");

  return {
    async load(before) {
      apply(
        stores.a,
        tableOf,
        [...before].map(([key, value]) => ({ key, value })),
      );
      // Copies timestamps and hashes too, like an earlier sync.
      stores.b.applyMergeableChanges(stores.a.getMergeableContent());
      if (!isEqual()) throw new Error("TinyBase: the two stores differ before anything was changed");
    },
    async change(side, changes) {
      apply(stores[side], tableOf, changes);
    },
    async reconcile(): Promise<Measured> {
      const b = await connect("b", `ws://127.0.0.1:${port}`);
      const watch = startWatch();
      const a = await connect("a", `ws://127.0.0.1:${link.port}`);
      await Promise.all([a.startSync(), b.startSync()]);
      await pollUntil(isEqual);
      const times = watch();
      await untilQuiet(bytes);
      return { bytes: bytes(), messages, ...times };
    },
    async contents(side) {
      const rows = Object.values(stores[side].getTables()).flatMap((table) => Object.entries(table));
      return new Map(rows.map(([key, row]) => [key, row[CELL] as string]));
    },
    async close() {
      for (const synchronizer of synchronizers) await synchronizer.destroy();
      await server.destroy();
    },
  };
}

function apply(store: MergeableStore, tableOf: TableOf, changes: readonly Change[]): void {
  store.transaction(() => {
    for (const { key, value } of changes) {
      if (value === undefined) store.delRow(tableOf(key), key);
      else store.setCell(tableOf(key), key, CELL, value);
    }
  });
}
