/**
 * Keys that the store uses for itself: the members of collections, and the keys of the databases 1 to 15.
 *
 *   RESERVED d <database, one hex digit> <key>
 *   RESERVED m <length of the key, three digits> <key> <part letter> <member id>
 *
 * RESERVED is a sequence of two Unicode noncharacters, so every other key stays a client's, also one that starts with U+10FFFF. Reserved
 * keys are valid UTF-8 of at most 1,024 bytes, because older versions store and list no others.
 */
import { ConcordError } from "../errors.ts";
import { keyFromBytes, keyToBytes, type EntryKey } from "./layout.ts";

const RESERVED_TEXT = "\u{10FFFF}\uFDD0";

/** The prefix of all keys in the databases 1 to 15. Lists, counts and watches include such keys only if their prefix starts with it. */
export const OTHER_DATABASES = `${RESERVED_TEXT}d`;

export const DATABASES = 16;

export const RESERVED: EntryKey = keyToBytes(RESERVED_TEXT);
export const MEMBERS: EntryKey = `${RESERVED}m`;
const DATABASE_KEYS: EntryKey = keyToBytes(OTHER_DATABASES);

const FIRST_BYTE = RESERVED.charCodeAt(0);
const LENGTH_DIGITS = 3;
const OWNER_AT = MEMBERS.length + LENGTH_DIGITS;

/** The longest key whose members are entries of their own. The rest of the 1,024 bytes is for the member's id. */
export const COLLECTION_KEY_BYTES_MAX = 600;

export function isReserved(key: EntryKey): boolean {
  return key.charCodeAt(0) === FIRST_BYTE && key.startsWith(RESERVED);
}

export function isMemberKey(key: EntryKey): boolean {
  return key.charCodeAt(0) === FIRST_BYTE && key.startsWith(MEMBERS);
}

/** The part letter of a stream's members. */
export const STREAM_PART = "x";

export function isStreamKey(key: EntryKey): boolean {
  return isMemberKey(key) && key[OWNER_AT + ownerOf(key).length] === STREAM_PART;
}

/** The prefix of all entries of the collection at this key. */
export function membersPrefix(key: EntryKey): EntryKey {
  return MEMBERS + String(key.length).padStart(LENGTH_DIGITS, "0") + key;
}

/** The key that an entry belongs to, as the Kv names it: with its database prefix. Any other entry belongs to its own key. */
export function ownerOf(key: EntryKey): EntryKey {
  return isMemberKey(key) ? key.slice(OWNER_AT, OWNER_AT + Number(key.slice(MEMBERS.length, OWNER_AT))) : key;
}

/** The name under which messages and reports show an entry. */
export function nameOfEntry(key: EntryKey): string {
  return keyFromBytes(ownerOf(key));
}

/** The key that an entry belongs to, as a Redis client spells it: without the database prefix. It decides slot and merge policy. */
export function userKeyOf(key: EntryKey): EntryKey {
  if (!isReserved(key)) return key;
  const owner = ownerOf(key);
  return owner.startsWith(DATABASE_KEYS) ? owner.slice(DATABASE_KEYS.length + 1) : owner;
}

/** "" for database 0. */
export function databasePrefix(database: number): string {
  return database === 0 ? "" : OTHER_DATABASES + database.toString(16);
}

/** The Kv's name for a client's key in this database. Throws `invalid` if the client's key is reserved. */
export function inDatabase(database: number, key: string): string {
  if (key.startsWith(RESERVED_TEXT)) throw reservedKeyError();
  return databasePrefix(database) + key;
}

/** The inverse of `inDatabase`. */
export function splitDatabase(key: string): { readonly database: number; readonly key: string } {
  if (!key.startsWith(OTHER_DATABASES)) return { database: 0, key };
  return { database: Number.parseInt(key.charAt(OTHER_DATABASES.length), 16), key: key.slice(OTHER_DATABASES.length + 1) };
}

/** Throws `invalid` for a reserved key, unless it names a key in one of the databases. */
export function checkNotReserved(key: EntryKey): void {
  if (!isReserved(key)) return;
  const rest = key.slice(DATABASE_KEYS.length);
  if (!key.startsWith(DATABASE_KEYS) || !/^[1-9a-f]./s.test(rest) || isReserved(rest.slice(1))) throw reservedKeyError();
}

function reservedKeyError(): ConcordError {
  return new ConcordError("invalid", "keys that start with U+10FFFF U+FDD0 are reserved for internal use; choose another key");
}
