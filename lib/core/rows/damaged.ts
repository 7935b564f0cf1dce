/** Errors for stored records whose checksum does not match. The error names the record, so that the other records remain usable. */
import { ConcordError } from "../errors.ts";
import { ENTRY } from "../data/layout.ts";
import { nameOfEntry } from "../data/reserved-keys.ts";
import type { StorageKey } from "../ports.ts";

export class DamagedRecordError extends ConcordError {
  readonly key: StorageKey;

  constructor(key: StorageKey) {
    super("damaged", `the stored record of key ${printableKey(key)} is damaged: its checksum does not match its bytes`);
    this.name = "DamagedRecordError";
    this.key = key;
  }
}

/** The error that clients get until the record has been quarantined. */
export function damagedReadError({ key }: DamagedRecordError, more = ""): ConcordError {
  const isEntry = key.startsWith(ENTRY);
  const what = isEntry ? `the stored value of ${JSON.stringify(nameOfEntry(key.slice(ENTRY.length)))}` : "a record that this request needs";
  return new ConcordError("damaged", `${what} is damaged on this node's disk and is being quarantined: try again in a moment${more}`);
}

/** The error for a store that must be rebuilt from its entries. */
export function rebuildNeeded(problem: string): ConcordError {
  const advice = "start the node again to rebuild it from the entries";
  return new ConcordError("damaged", `the store does not agree with its entries (${problem}); ${advice}`);
}

/** Formats a key for a message: escapes unprintable bytes and truncates a long key. */
export function printableKey(key: StorageKey): string {
  const text = JSON.stringify(key.slice(0, SHOWN_MAX)).replace(
    /[^\x20-\x7e]/g,
    (c) => `\\x${c.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
  return key.length <= SHOWN_MAX ? text : `${text} (and ${key.length - SHOWN_MAX} more bytes)`;
}

const SHOWN_MAX = 60;
