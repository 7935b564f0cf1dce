/**
 * The databases 1 to 15 are key prefixes, and a binary key has a text spelling (lib/core/data/reserved-keys.ts). A command's keys get their
 * stored form when it arrives, so that commands, transactions and routing need not know about either.
 */
import { randomUUID } from "node:crypto";
import { BINARY_KEYS } from "../../core/data/binary-keys.ts";
import { KEY_BYTES_MAX } from "../../core/data/codec.ts";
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
import { isScript, keyPositionsOf, parseInteger, type Command } from "./command.ts";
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

/** No client can know this name, so it is always absent. Its tag gives it slot 0, which is that of the empty key. */
const ABSENT_KEY = Buffer.from(`{06S}${randomUUID()}`);

/** Beside the reads, these never create a key. */
const CREATES_NO_KEY = /^(?:WATCH|DEL|UNLINK|GETDEL|GETEX|PERSIST|P?EXPIRE(?:AT)?|[HX]DEL|[LSZ]REM\w*|[LRS]POP|ZPOPM..|[LX]TRIM|XACK)$/;

type Keyed = Pick<Command, "name" | "keys" | "keyPositions"> & Partial<Pick<Command, "effect">>;

/** A key that cannot be stored is absent for a command that would not create it. Any other command is refused later. */
function keyFor(command: Keyed, stored: Buffer): Buffer {
  if ((stored.length > 0 && stored.length <= KEY_BYTES_MAX) || isScript(command)) return stored;
  return command.effect === "read" || CREATES_NO_KEY.test(command.name) ? ABSENT_KEY : stored;
}

/** The arguments with each key replaced by its stored form. */
export function argumentsIn(database: number, command: Keyed, args: readonly Buffer[]): readonly Buffer[] {
  let stored: Buffer[] | undefined;
  for (const at of keyPositionsOf(command, args)) {
    // The number of arguments has not been checked yet.
    const key = args[at] && keyFor(command, storedKey(database, args[at]));
    if (key !== args[at]) (stored ??= [...args])[at] = key!;
  }
  return stored ?? args;
}
