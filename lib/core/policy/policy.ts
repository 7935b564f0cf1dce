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
import { isExpired, latestOf, type Sibling, type Siblings } from "../data/entry.ts";
import { validateJson } from "../json/json.ts";
import { compareNumbers } from "./decimal.ts";
import { withUnitedHyperLogLogs } from "./hyperloglog.ts";
import { CONTENT_TYPE_PREFIX, type PolicyName } from "./names.ts";
import { FORMATS, isStored, policyOf, textOf, type PolicyWrite, type Stored } from "./stored.ts";

export { increment, incrementFields, incrementFieldsError, incrementError as incrementError } from "./stored.ts";
export type { Expiries, Increments, PolicyWrite, Stored } from "./stored.ts";

/** What a key shows. */
export interface Shown extends Stored {
  /** The latest value. Its writer, time and expiry are shown. */
  readonly latest: Sibling;
  /** The policy that decided; `latest` if there was nothing to decide. */
  readonly rule: PolicyName;
}

/** Returns undefined if the key has no unexpired value. */
export function show(policy: PolicyName, siblings: Siblings, nowMs: number): Shown | undefined {
  const latest = latestOf(siblings, nowMs);
  if (latest === undefined) return undefined;
  if (siblings.length === 1 && policy !== "max" && policy !== "min" && !isStored(latest))
    return { latest, contentType: latest.contentType, value: latest.value, rule: policy === "siblings" ? policy : "latest" };
  const live = siblings.length === 1 ? siblings : siblings.filter((sibling) => !isExpired(sibling, nowMs));
  // The stored format of the values takes precedence over the configured policy.
  const rule = live.map(policyOf).find((found) => found !== undefined) ?? policy;
  const merged = live.length > 1 || isStored(latest) ? FORMATS[rule]?.show(live, nowMs) : undefined;
  if (merged !== undefined) return { latest, contentType: "", value: Buffer.from(merged, "utf8"), rule };
  // Values of different formats cannot be merged, so the latest one is shown.
  const alone = isStored(latest) ? FORMATS[policyOf(latest)!]?.show([latest], nowMs) : undefined;
  if (alone !== undefined) return { latest, contentType: "", value: Buffer.from(alone, "utf8"), rule: "latest" };
  const extreme = rule === "max" || rule === "min" ? extremeOf(rule, live) : undefined;
  const { contentType, value } = extreme ?? latestOf(withUnitedHyperLogLogs(live), nowMs)!;
  return { latest, contentType, value, rule: extreme === undefined && rule !== "siblings" ? "latest" : rule };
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
