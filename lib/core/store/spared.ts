/**
 * The values that a read has hidden, and that a write based on this read leaves in place.
 *
 * Say that one site changes an order's address while another packs it. A client reads the packed order, and saves it. It has never seen the
 * new address, so that stays as a conflict.
 */
import { includesDot } from "../data/dot.ts";
import { byTime, dotsOf, isExpired, NO_SIBLINGS, remove, type Sibling, type Siblings } from "../data/entry.ts";
import { groupsIn, isTerm } from "../data/lives.ts";
import { heldDots, joinLists } from "../data/token.ts";
import type { PolicyName } from "../policy/names.ts";
import { show } from "../policy/policy.ts";
import { dotsSeenIn, mayConflict } from "../policy/stored.ts";
import { ENTRY_BYTES_MAX, writeCapacityError } from "./capacity.ts";
import type { PlannedWrite } from "./local-write.ts";

/** Each race of two clients that read and save leaves a hidden value. Without limits, they would pile up for users who never look. */
const SPARED_VALUES_MAX = 8;
const SPARED_BYTES_MAX = ENTRY_BYTES_MAX / 2;

/** The hidden values that are spared, with their terms. An expired value is none: a write replaces that, as one without a token does. */
export function sparedAmong(policy: PolicyName, siblings: Siblings, nowMs: number): Siblings {
  if (!mayConflict(siblings)) return NO_SIBLINGS;
  const { merged = NO_SIBLINGS } = show(policy, siblings, nowMs) ?? {};
  const hidden = siblings.filter((one) => !isExpired(one, nowMs) && !merged.some(({ digest }) => digest === one.digest));
  if (hidden.length === 0) return NO_SIBLINGS;
  const values = policy === "siblings" ? hidden : latestWithinLimits(hidden);
  // A term that also applies to the shown value stays too, or the hidden one would lose its deadline.
  const groups = groupsIn(siblings).filter((group) => group.some((one) => values.includes(one)));
  return siblings.filter((one) => values.includes(one) || (isTerm(one) && groups.some((group) => group.includes(one))));
}

function latestWithinLimits(hidden: Siblings): Siblings {
  const latest: Sibling[] = [];
  let bytes = 0;
  for (const one of hidden.toSorted((a, b) => byTime(b, a))) {
    if (latest.length === SPARED_VALUES_MAX || bytes + one.value.length > SPARED_BYTES_MAX) continue;
    latest.push(one);
    bytes += one.value.length;
  }
  return latest;
}

/**
 * Plans the write as if the key lacked the values that it spares, so that it takes neither their content nor their deadline. If the key has
 * no room for them, they are replaced. Under the policy `siblings`, the write is refused instead.
 */
export function withoutSpared(planned: PlannedWrite): PlannedWrite {
  const { policies, key, stored, input, nowMs } = planned;
  if (input.hidden === undefined || (input.hidden === "present" && !mayConflict(stored))) return planned;
  const policy = policies.of(key);
  const spared = input.hidden === "present" ? dotsSeenIn(sparedAmong(policy, stored, nowMs)) : input.hidden;
  const dots = heldDots(spared);
  const before = remove(stored, dots);
  // A collection's token covers the hidden values too.
  const observed = input.observed?.filter((dot) => !includesDot(dots, dot));
  const fits = policy === "siblings" || writeCapacityError(remove(stored, observed ?? dotsOf(before)), input.value) === undefined;
  if (fits) return { ...planned, before, spared, input: { ...input, observed } };
  return { ...planned, input: { ...input, observed: observed && joinLists(observed, spared) } };
}
