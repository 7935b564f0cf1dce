/**
 * The databases 1 to 15 are key prefixes, and a binary key has a text spelling (lib/core/data/reserved-keys.ts). A command's keys get their
 * stored form when it arrives, so that commands, transactions and routing need not know about either.
 */
import { BINARY_KEYS } from "../../core/data/binary-keys.ts";
import {
  bytesOfName,
  DATABASES,
  databasePrefix,
  isMemberKey,
  nameOfBytes,
  needsSpelling,
  splitDatabase,
  userKeyOf,
} from "../../core/data/reserved-keys.ts";
import { keyPositionsOf, parseInteger, type Command } from "./command.ts";
import { CommandError } from "./reply.ts";

const PREFIXES = Array.from({ length: DATABASES }, (_, database) => Buffer.from(databasePrefix(database)));

/** Throws CommandError. */
export function parseDatabase(arg: Buffer): number {
  const database = parseInteger(arg);
  if (database >= 0 && database < DATABASES) return database;
  throw new CommandError(`ERR DB index is out of range: the databases are 0 to ${DATABASES - 1}`);
}

/** An empty key stays empty, so that it is refused as in database 0. */
export function storedKey(database: number, key: Buffer): Buffer {
  const name = needsSpelling(key) ? Buffer.from(nameOfBytes(key)) : key;
  return database === 0 || key.length === 0 ? name : Buffer.concat([PREFIXES[database]!, name]);
}

/** The key as its client spells it. */
export function clientKey(stored: Buffer): Buffer {
  const bytes = stored.toString("latin1");
  const original = isMemberKey(bytes) ? bytes : userKeyOf(bytes);
  return original === bytes ? stored : Buffer.from(original, "latin1");
}

/** For a reply: the key with this name in its database. */
export function keyReply(name: string): string | Buffer {
  return name.startsWith(BINARY_KEYS) ? Buffer.from(bytesOfName(name), "latin1") : name;
}

export function databaseOf(stored: Buffer): number {
  return splitDatabase(stored.toString("utf8")).database;
}

/** The arguments with each key replaced by its stored form. */
export function argumentsIn(database: number, command: Pick<Command, "keys" | "keyPositions">, args: readonly Buffer[]): readonly Buffer[] {
  let stored: Buffer[] | undefined;
  for (const at of keyPositionsOf(command, args)) {
    // The number of arguments has not been checked yet.
    const key = args[at] && storedKey(database, args[at]);
    if (key !== args[at]) (stored ??= [...args])[at] = key!;
  }
  return stored ?? args;
}
