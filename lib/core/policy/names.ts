/** The names of the merge policies, and the rules that assign them to keys: `--merge 'cart:=union'` applies to the prefix `cart:`. */
import { keyToBytes, type EntryKey } from "../data/layout.ts";
import { isMemberKey, userKeyOf } from "../data/reserved-keys.ts";

/** `agreed` keys have no concurrent values to merge: etcd orders their writes (lib/agree). */
export const POLICY_NAMES = ["latest", "siblings", "fields", "union", "max", "min", "counter", "agreed"] as const;

export type PolicyName = (typeof POLICY_NAMES)[number];

/** The policies that merge a value by its parts: the properties of an object, or the elements of an array. */
export type PartsPolicy = "fields" | "union";

/** Prefix of the media types that policies use to store merge metadata. Clients cannot write these types. */
export const CONTENT_TYPE_PREFIX = "application/vnd.concord.";

export interface PolicyRule {
  /** A key prefix; "" matches every key. */
  readonly prefix: string;
  readonly policy: PolicyName;
}

/** Limit on the rules of one node, because every written key is compared with each rule. */
export const POLICY_RULES_MAX = 64;

/** Parses a rule such as `cart:=union`. The prefix ends at the last `=`. Returns an error message if the rule is invalid. */
export function parsePolicyRule(text: string): PolicyRule | string {
  const at = text.lastIndexOf("=");
  if (at === -1) return `"${text}" is not of the form PREFIX=POLICY, as in cart:=union`;
  const policy = POLICY_NAMES.find((name) => name === text.slice(at + 1));
  return policy === undefined
    ? `"${text.slice(at + 1)}" is not a merge policy; use one of ${POLICY_NAMES.join(", ")}`
    : { prefix: text.slice(0, at), policy };
}

/** Looks up the policy of a key. The longest matching prefix wins, in every database. */
export class Policies {
  readonly rules: readonly PolicyRule[];
  readonly #byLength: readonly { readonly prefix: EntryKey; readonly policy: PolicyName }[];

  constructor(rules: readonly PolicyRule[] = []) {
    this.rules = rules;
    this.#byLength = rules
      .map(({ prefix, policy }) => ({ prefix: keyToBytes(prefix), policy }))
      .sort((a, b) => b.prefix.length - a.prefix.length);
  }

  of(key: EntryKey): PolicyName {
    if (this.#byLength.length === 0 || isMemberKey(key)) return "latest";
    const name = userKeyOf(key);
    for (const { prefix, policy } of this.#byLength) if (name.startsWith(prefix)) return policy;
    return "latest";
  }
}
