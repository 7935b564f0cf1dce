/** What the voters mean for an operator's actions, and the mistakes in their lists, which show only once the nodes have met. */
import type { Replica } from "../../cluster/replica/replica.ts";
import type { Primary, PrimaryStatus } from "../../core/interface/primary.ts";
import { strangerText } from "../../core/interface/voters.ts";
import type { Log } from "../../core/ports.ts";
import type { NodePart } from "../parts.ts";

/** Nodes that start together need a moment to meet. */
const WARN_AFTER_TICKS = 5;

interface Deps {
  readonly primary: Pick<Primary, "status">;
  readonly replica: Pick<Replica, "self" | "membership">;
  readonly log: Log;
}

export function watchVoters(deps: Deps): NodePart {
  let ages = new Map<string, number>();
  return {
    whyNeeded: () => whyNeeded(deps),
    onTick() {
      ages = new Map(problemsOf(deps.primary.status()).map((text) => [text, (ages.get(text) ?? 0) + 1]));
      for (const [text, ticks] of ages) if (ticks === WARN_AFTER_TICKS) deps.log.write("warn", text);
    },
  };
}

function problemsOf({ voters, differing }: PrimaryStatus): string[] {
  const others = differing.map(({ name, address, why }) => `${name || address} has other settings: ${why}. Use the same on all nodes`);
  others.push(...(voters?.strangers ?? []).map(strangerText));
  if (voters?.pending === undefined) return others;
  const { names, why } = voters.pending;
  const remedy = "Every listed node must run, with its name as --id and this list as --voters";
  return [`The voters ${names.join(", ")} are not in effect yet: ${why}. ${remedy}`, ...others];
}

function whyNeeded({ primary, replica: { self, membership } }: Deps): string[] {
  const { voters } = primary.status();
  if (voters?.isInEffect !== true || voters.members.every(({ name }) => name !== self.name)) return [];
  const fit = membership.peers().flatMap(({ name, isUp, unfit }) => (isUp && unfit === undefined ? name : []));
  const others = voters.members.filter(({ name }) => name !== self.name);
  const missing = others.filter(({ name, state }) => state !== "counts" || !fit.includes(name));
  if (others.length - missing.length >= voters.needed) return [];
  const details = missing.map(({ name, state }) => `, and ${name} ${MISSING[state]}`).join("");
  return [`the voters would have no majority without it: ${voters.needed} of ${voters.members.length} must count${details}`];
}

const MISSING = { down: "is down", joining: "has not caught up", counts: "is stopping, or has a full or damaged disk" } as const;
