/** Refuses a command that would delete or overwrite more than its user seems to mean. */
import type { Client } from "../../lib/client/sdk/client.ts";
import type { MemberRow } from "../../lib/server/membership-operations.ts";
import type { Sources, Terminal } from "./command.ts";
import { environmentName, readVariable } from "./environment.ts";
import { EXIT, Failure, usageFailure } from "./exit.ts";

/** `scope`: the values of the flags that narrow the command, and that it never reads from a variable. Call before the first write. */
export function checkScope(scope: Readonly<Record<string, string | undefined>>, sources: Sources, { env }: Terminal): void {
  for (const [flag, value] of Object.entries(scope)) {
    if (sources.has(flag) && value === "") throw usageFailure(`--${flag} is empty, so it limits nothing; give it a value, or leave it out`);
    const variable = environmentName(flag);
    const set = readVariable(env, variable);
    if (sources.has(flag) || !set || (flag === "database" && set === "0")) continue;
    throw usageFailure(`${variable} is set, but this command takes its scope only from the command line; unset it, or use the flag`);
  }
}

export const IGNORE_ABSENT = {
  type: "boolean",
  description: "Goes on although a member is absent. Its unsent writes may then count twice, or conflict with these keys.",
} as const;

/**
 * A restored key is a new write, so it merges with those that an absent member has not sent yet. Voters discard such writes. A dry run
 * goes on, and says what the real run would refuse.
 */
export async function checkMembersPresent(client: Client, isDryRun: boolean, log: (line: string) => void): Promise<void> {
  if ((await client.status()).primary?.voters !== undefined) return;
  const { members = [] } = JSON.parse((await client.request("GET", "/v1/members")).text) as { readonly members?: readonly MemberRow[] };
  const absent = members.filter(({ state }) => state !== "up").map(({ name, addresses, id }) => name || (addresses[0] ?? id));
  if (absent.length === 0) return;
  const fix = "Bring every member back first, and let it catch up, or add --ignore-absent";
  const problem = `no contact with ${absent.join(", ")}. Writes that are only there may count twice, or conflict. ${fix}`;
  if (!isDryRun) throw new Failure(EXIT.refused, problem);
  log(`warning: ${problem}`);
}
