/** The Redis databases 1 to 15 in exports and imports. Over HTTP their keys have a reserved prefix (lib/core/data/reserved-keys.ts). */
import { DATABASES } from "../../../lib/core/data/reserved-keys.ts";
import { usageFailure } from "../../cli/exit.ts";

/** Throws Failure. */
export function databaseIn(flag: string | undefined): number | undefined {
  if (flag === undefined) return undefined;
  if (/^\d{1,2}$/.test(flag) && Number(flag) < DATABASES) return Number(flag);
  throw usageFailure(`--database=${flag} is no database; use a number from 0 to ${DATABASES - 1}`);
}
