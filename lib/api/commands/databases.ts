/**
 * The databases 1 to 15 are key prefixes (lib/core/data/reserved-keys.ts). A command's keys get their prefix when it arrives, so that
 * commands, transactions and routing need not know about databases.
 */
import { DATABASES, databasePrefix, splitDatabase } from "../../core/data/reserved-keys.ts";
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
  return database === 0 || key.length === 0 ? key : Buffer.concat([PREFIXES[database]!, key]);
}

/** The key as its client spells it. */
export function clientKey(stored: Buffer): Buffer {
  return stored.subarray(PREFIXES[databaseOf(stored)]?.length ?? 0);
}

export function databaseOf(stored: Buffer): number {
  return splitDatabase(stored.toString("utf8")).database;
}

/** The arguments with each key replaced by its stored form. */
export function argumentsIn(database: number, command: Pick<Command, "keys" | "keyPositions">, args: readonly Buffer[]): readonly Buffer[] {
  if (database === 0) return args;
  const stored = [...args];
  for (const at of keyPositionsOf(command, args)) stored[at] = storedKey(database, args[at]!);
  return stored;
}
