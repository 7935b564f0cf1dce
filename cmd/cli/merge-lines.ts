/** The startup log lines for --merge. They quote each prefix, because `set/:=union` is easily misread as `set/` and an operator `:=`. */
import type { PolicyRule } from "../../lib/core/policy/names.ts";

export function mergeLines(rules: readonly PolicyRule[] = []): string[] {
  return rules.map(
    ({ prefix, policy }) =>
      `uses the policy ${policy} for ${prefix === "" ? "all keys" : `keys that start with ${JSON.stringify(prefix)}`}`,
  );
}
