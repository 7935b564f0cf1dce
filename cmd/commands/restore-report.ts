/** What `concord restore --node` prints. Keys are printed as they come, also in JSON, so that memory does not grow with their number. */
import { splitDatabase } from "../../lib/core/data/reserved-keys.ts";
import { printable, writeAll, type Output } from "../cli/terminal.ts";
import type { KeyOutcome, RestoredKeys } from "./restore-into.ts";
import { counted } from "./status.ts";

const SKIPPED_SHOWN = 5;

/** JSON uses the names of the counts. */
const WORDS = { new: "restore", changed: "overwrite", kept: "skip", expired: "expired" } as const;

export function createRestoreReport(stdout: Output, { json, list, dryRun }: Readonly<Record<"json" | "list" | "dryRun", boolean>>) {
  const skipped: string[] = [];
  let hasBegun = false;
  // The restore goes on after its reader has gone. cmd/main.ts reports any other error of the output.
  const print = (text: string): Promise<void> => writeAll(stdout, text).catch(() => undefined);
  return {
    async onKeys(outcome: KeyOutcome, keys: readonly string[]): Promise<void> {
      if (outcome === "kept") skipped.push(...keys.slice(0, SKIPPED_SHOWN - skipped.length));
      if (keys.length === 0 || !(list || (json && outcome === "kept"))) return;
      if (!json) return print(keys.map((key) => `${WORDS[outcome]}\t${keyText(key)}\n`).join(""));
      const before = hasBegun ? "," : '{"keys":[';
      hasBegun = true;
      return print(before + keys.map((key) => JSON.stringify({ ...splitDatabase(key), outcome })).join());
    },

    /** Prints the counts, and returns the notes for standard error. */
    end({ new: added, changed, equal, kept, refused, expired, held }: RestoredKeys): string[] {
      const counts = JSON.stringify({ new: added, changed, equal, kept, refused, expired, ...(dryRun && { dryRun }) });
      const keys = counted(added + changed, "key");
      const parts = [dryRun ? `dry run: ${keys} to restore (${changed} to overwrite)` : `${keys} restored`, `${equal} unchanged`];
      if (kept > 0) parts.push(`${kept} skipped (changed since the backup)`);
      if (expired > 0) parts.push(`${expired} expired since the backup`);
      stdout.write(json ? `${hasBegun ? "" : '{"keys":['}],${counts.slice(1)}\n` : `${parts.join(", ")}\n`);
      const notes = expired > 0 ? ["--expired restores the expired keys too, with the time that they had left"] : [];
      if (skipped.length > 0 && !list && !json) {
        const more = kept > skipped.length ? ` and ${kept - skipped.length} more, which --json names` : "";
        notes.push(`skipped ${skipped.map(keyText).join(", ")}${more}`);
      }
      if (kept > 0) notes.push("a skipped key may lack what it held before the deletion; --match=KEY --overwrite rolls one back");
      if (held === undefined) return notes;
      const databases = Object.entries(held).map(([database, count]) => `${counted(count, "key")} in database ${database}`);
      const scope = "Without --database, --prefix and --match cover only database 0";
      return [databases.length === 0 ? "the backup holds no keys" : `no key matches. The backup holds ${databases.join(", ")}. ${scope}`];
    },
  };
}

function keyText(stored: string): string {
  const { database, key } = splitDatabase(stored);
  return printable(JSON.stringify(key)) + (database === 0 ? "" : ` in database ${database}`);
}
