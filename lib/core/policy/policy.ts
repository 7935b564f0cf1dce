/**
 * Merge policies decide what a key shows when it has several siblings, that is, concurrent writes.
 *
 *   latest    the value with the latest timestamp; the greater node name breaks ties
 *   siblings  like latest, but readers also receive the other values
 *   max, min  the greatest or the least number
 *   fields    objects, merged by property; the latest write of each property wins
 *   union     arrays as observed-remove sets
 *   counter   a number that sums the increments of all nodes
 *
 * A policy only decides between concurrent values: under every policy, a write replaces the values that it has seen. The result depends
 * only on the set of siblings, so nodes with the same siblings show the same value (test/core/policy/policy.test.ts checks this). The last
 * three policies store metadata with the value (stored.ts). Concurrent HyperLogLogs count as one value, their union (hyperloglog.ts).
 */
import type { Dot } from "../data/dot.ts";
import { isExpired, latestOf, type Sibling, type Siblings } from "../data/entry.ts";
import { withoutTerms } from "../data/lives.ts";
import { validateJson } from "../json/json.ts";
import { compareNumbers } from "./decimal.ts";
import { concurrentHyperLogLogs, unionOf } from "./hyperloglog.ts";
import { CONTENT_TYPE_PREFIX, type PolicyName } from "./names.ts";
import { FORMATS, isStored, policyHeld, policyOf, textOf, type PolicyWrite, type Stored } from "./stored.ts";

export { increment, incrementFields, incrementFieldsError, incrementError } from "./stored.ts";
export type { Expiries, Increments, PolicyWrite, Stored } from "./stored.ts";

/** What a key shows. */
export interface Shown extends Stored {
  /** The latest value. Its writer, time and expiry are shown. */
  readonly latest: Sibling;
  /** The policy that decided; `latest` if there was nothing to decide. */
  readonly rule: PolicyName;
  /** The siblings that the policy has merged into this value, or has chosen it from. It hides the others. */
  readonly merged: Siblings;
  /** The JSON names of the properties in which this alternative may differ from the others. */
  readonly contested?: readonly string[] | undefined;
}

/** Returns undefined if the key has no unexpired value. */
export function show(policy: PolicyName, held: Siblings, nowMs: number): Shown | undefined {
  const siblings = withoutTerms(held);
  const latest = latestOf(siblings, nowMs);
  if (latest === undefined) return undefined;
  if (siblings.length === 1 && policy !== "max" && policy !== "min" && !isStored(latest))
    return {
      latest,
      contentType: latest.contentType,
      value: latest.value,
      rule: policy === "siblings" ? policy : "latest",
      merged: siblings,
    };
  const live = siblings.length === 1 ? siblings : siblings.filter((sibling) => !isExpired(sibling, nowMs));
  // The stored format of the values takes precedence over the configured policy.
  const rule = live.map(policyOf).find((found) => found !== undefined) ?? policy;
  const json = live.length > 1 || isStored(latest) ? FORMATS[rule]?.show(live, nowMs) : undefined;
  if (json !== undefined) return { latest, contentType: "", value: Buffer.from(json, "utf8"), rule, merged: live };
  // Values of different formats cannot be merged, so only those that fit the latest one are shown.
  const fittingRule = policyOf(latest) ?? rule;
  const fitting = live.length > 1 && canMerge(fittingRule, latest) ? live.filter((sibling) => canMerge(fittingRule, sibling)) : [latest];
  const ofFitting = fitting.length > 1 || isStored(latest) ? FORMATS[fittingRule]?.show(fitting, nowMs) : undefined;
  if (ofFitting !== undefined) return { latest, contentType: "", value: Buffer.from(ofFitting, "utf8"), rule: "latest", merged: fitting };
  const extreme = rule === "max" || rule === "min" ? extremeOf(rule, live) : undefined;
  if (extreme !== undefined) return { latest, contentType: extreme.contentType, value: extreme.value, rule, merged: live };
  const logs = concurrentHyperLogLogs(live);
  const merged = logs.includes(latest) ? logs : [latest];
  const { contentType, value } = unionOf(merged);
  return { latest, contentType, value, rule: rule === "siblings" ? rule : "latest", merged };
}

/**
 * What a key shows, and then the same with each hidden value in its place. The key has a conflict if there are two. Each alternative has
 * all that was merged: after `SET 5` and `SET 7` beside an `INCR`, they are 8 and 6. `first`: the result of `show`, if the caller has it.
 */
export function alternativesOf(policy: PolicyName, siblings: Siblings, nowMs: number, first = show(policy, siblings, nowMs)): Shown[] {
  const found: Shown[] = [];
  let rest = siblings;
  for (let shown = first; shown !== undefined; shown = show(policy, rest, nowMs)) {
    for (const one of withRivals(policy, shown, nowMs)) if (!found.some((other) => isSameValue(one, other))) found.push(one);
    const { merged } = shown;
    // Equal JSON has one digest, however it is spelt.
    rest = rest.filter((sibling) => !merged.some(({ digest }) => digest === sibling.digest));
  }
  return found;
}

/** Merged values can still disagree: on the number that a counter was set to, or on a property. */
function withRivals(policy: PolicyName, shown: Shown, nowMs: number): Shown[] {
  const { latest, merged } = shown;
  const rivals = FORMATS[policyHeld(merged) ?? policy]?.rivals(merged, nowMs) ?? [];
  if (rivals.length < 2) return [shown];
  return rivals.map(({ json, dot, stamp, contested }) => {
    const writer = writerOf(dot, merged);
    return { ...shown, value: Buffer.from(json, "utf8"), latest: { ...latest, dot, stamp, writer }, contested };
  });
}

/** The node that made a write which these siblings include. Only siblings carry a name, so it is "" if none is from the same run. */
export function writerOf({ incarnation }: Dot, siblings: Siblings): string {
  return siblings.find(({ dot }) => dot.incarnation === incarnation)?.writer ?? "";
}

function isSameValue(a: Stored, b: Stored): boolean {
  return a.contentType === b.contentType && a.value.length === b.value.length && Buffer.compare(a.value, b.value) === 0;
}

/** Whether a write under this policy is merged with everything that the key holds. */
export function mergesValues(policy: PolicyName): boolean {
  return FORMATS[policy] !== undefined;
}

/** Whether the policy can merge this value. */
export function canMerge(policy: PolicyName, sibling: Sibling): boolean {
  return policyOf(sibling) === policy || FORMATS[policy]?.show([sibling], 0) !== undefined;
}

/** What is stored when a client writes a value. */
export function stored(policy: PolicyName, write: PolicyWrite): Stored {
  return FORMATS[policy]?.write(write) ?? write;
}

/** Converts a value to the stored format of this policy. */
export function asMergeable(policy: PolicyName, sibling: Sibling): Stored {
  return policyOf(sibling) === undefined ? (FORMATS[policy]?.convert(sibling) ?? sibling) : sibling;
}

/** Returns an error message if a client may not write this value under this policy. */
export function policyError(policy: PolicyName, { contentType, value }: Stored): string | undefined {
  if (contentType.startsWith(CONTENT_TYPE_PREFIX)) return `the media types ${CONTENT_TYPE_PREFIX}* are reserved for internal use`;
  const needs = policy === "max" || policy === "min" ? "a number" : FORMATS[policy]?.needs;
  if (needs === undefined) return undefined;
  const checked = contentType === "" ? validateJson(textOf({ value })) : undefined;
  const isRight = checked?.ok === true && (FORMATS[policy]?.takes(checked.text) ?? isNumber(checked.text));
  return isRight ? undefined : `the merge policy of this key is ${policy}, so its value must be ${needs}`;
}

/** The latest of the greatest or least values. Undefined if any value is not a number. */
function extremeOf(policy: "max" | "min", siblings: Siblings): Sibling | undefined {
  let best: Sibling[] = [];
  for (const sibling of siblings) {
    if (sibling.contentType !== "" || !isNumber(textOf(sibling).trim())) return undefined;
    const order = best.length === 0 ? 0 : compareNumbers(textOf(sibling).trim(), textOf(best[0]!).trim());
    if (order === 0) best.push(sibling);
    else if (order > 0 === (policy === "max")) best = [sibling];
  }
  return latestOf(best, 0);
}

function isNumber(json: string): boolean {
  return /^-?[0-9]/.test(json);
}
