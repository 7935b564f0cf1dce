/**
 * Agreed keys as rows of a backup: `p<prefix>` for each prefix, first, and then `k<key>` with the record that etcd holds.
 */
import { keyFromBytes, keyToBytes } from "../../core/data/layout.ts";
import { OTHER_DATABASES } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Put } from "../../core/interface/operation.ts";
import type { StorageChange } from "../../core/ports.ts";
import type { EtcdAccess } from "./commit.ts";
import { listRecords } from "./list.ts";
import { encodeRecord, parseRecord } from "./record.ts";

const PREFIX = "p";
const KEY = "k";
const PAGE = { limit: 1_024, bytesMax: 512 * 1024 };

/** All keys are read at one revision. Throws ConcordError. */
export async function* backupRows(backend: EtcdAccess, prefixes: readonly string[]): AsyncGenerator<StorageChange[], void, void> {
  if (prefixes.length === 0) return;
  yield prefixes.map((prefix) => ({ key: PREFIX + keyToBytes(prefix), value: new Uint8Array(0) }));
  let revision: string | undefined;
  for (const prefix of ["", OTHER_DATABASES]) {
    let after: string | undefined;
    do {
      const page = await listRecords(backend, { ...PAGE, prefix, revision, ...(after !== undefined && { after }) });
      ({ revision, cursor: after } = page);
      yield page.records.map(({ key, record }) => ({ key: KEY + keyToBytes(key), value: encodeRecord(record) }));
    } while (after !== undefined);
  }
}

export function prefixesIn(rows: readonly StorageChange[]): string[] {
  return rows.flatMap(({ key }) => (key.startsWith(PREFIX) ? [keyFromBytes(key.slice(PREFIX.length))] : []));
}

/** Writes that create the keys unless they exist. No lease has survived, so here the cluster time decides what has expired. */
export function writesIn(rows: readonly StorageChange[], nowMs: number): Put[] {
  return rows.flatMap((row): Put[] => {
    if (!row.key.startsWith(KEY)) return [];
    const key = keyFromBytes(row.key.slice(KEY.length));
    const record = parseRecord(Buffer.from(row.value ?? []));
    if (record === undefined) throw new ConcordError("damaged", `the backup's agreed key ${JSON.stringify(key)} is damaged`);
    const { value, contentType, rule, expiry, writtenMs } = record;
    const ttlMs = expiry && Math.min(expiry.ttlMs, expiry.atMs - nowMs);
    const parts = rule === "counter" ? undefined : rule;
    return ttlMs !== undefined && ttlMs <= 0
      ? []
      : [{ kind: "put", key, value, contentType, parts, ttlMs, writtenMs, condition: { kind: "absent" } }];
  });
}
