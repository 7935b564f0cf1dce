/** The `db` parameter. The databases 1 to 15 are key prefixes (lib/core/data/reserved-keys.ts), which a handler adds and removes. */
import * as v from "valibot";
import { inDatabase } from "../../../../core/data/reserved-keys.ts";

export const db = v.optional(
  v.pipe(
    v.string(),
    v.regex(/^(?:\d|1[0-5])$/, "a database from 0 to 15"),
    v.description("The database, from 0 to 15, as a Redis client selects it."),
    v.transform(Number),
  ),
  "0",
);

export const dbOrAll = v.optional(
  v.pipe(
    v.string(),
    v.regex(/^(?:\d|1[0-5]|all)$/, "a database from 0 to 15, or all"),
    v.description("The database, from 0 to 15, or all."),
    v.transform((text) => (text === "all" ? text : Number(text))),
  ),
  "0",
);

/**
 * Throws `invalid`. An empty key stays empty, so that it is refused as in database 0. Database 0 accepts a key that already has a prefix,
 * as the keys of an export do.
 */
export function storedKey(database: number, key: string): string {
  return database === 0 || key === "" ? key : inDatabase(database, key);
}
