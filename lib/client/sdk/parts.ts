/**
 * Changes to a part of a value: elements of a set (the merge policy `union`) and properties of an object (`fields`).
 *
 * The whole value is read and written back with its token. These policies take such a write for what it is, a change to what was read: what
 * others have put in or taken out meanwhile stays so, whether they wrote at the same node or at another. No other policy can do that. With
 * a condition and a repetition two writers at one node would get by, but of two at different nodes one would lose, in silence: so
 * keys of another policy are refused.
 */
import { createCalls } from "./calls.ts";
import { ClientError } from "./error.ts";
import { nameIn, slicesOf } from "./json-text.ts";
import { statusOf, type Nodes } from "./nodes.ts";
import type { Memory } from "./session.ts";
import type { NodeState, PartCalls, PartOptions } from "./types.ts";
import { AS_TEXT, jsonOf } from "./value.ts";

/** Somebody else may create the key first, and delete it again. */
const TRIES = 10;

/** Nodes are told their policies when they start. */
const RULES_KEPT_MS = 60_000;

/** `memory`: that of a session. */
export function createPartCalls(nodes: Nodes, memory?: Memory): PartCalls<Record<string, unknown>> {
  // Parts that nobody changes are to stay as they were written.
  const store = createCalls({ ...nodes, form: AS_TEXT }, memory);
  let rules: { readonly merge: NodeState["merge"]; readonly atMs: number } | undefined;

  const checkPolicy = async (key: string, needed: string, signal: AbortSignal | undefined): Promise<void> => {
    if (rules === undefined || performance.now() - rules.atMs > RULES_KEPT_MS) {
      rules = { merge: (await statusOf(nodes, signal)).merge, atMs: performance.now() };
    }
    const problem = policyProblem(rules.merge, key, needed);
    if (problem === undefined) return;
    rules = undefined;
    throw problem;
  };

  /** `next` makes the new text of the old one; undefined when nothing is to be written. */
  const change = async (
    key: string,
    policy: string,
    { signal, copies = 1, ttlMs }: PartOptions,
    next: (text: string | undefined) => string | undefined,
  ): Promise<boolean> => {
    await checkPolicy(key, policy, signal);
    for (let left = TRIES; ; left--) {
      const askedMs = performance.now();
      const held = await store.read(key, { signal });
      // Bytes are no array and no object.
      const text = next(held === undefined ? undefined : typeof held.value === "string" ? held.value : "");
      if (text === undefined) return false;
      const options = { signal, copies, ttlMs: ttlMs ?? timeLeft(held?.expiresInMs, askedMs) };
      const sight = held === undefined ? { ifAbsent: true } : { token: held.token };
      try {
        await store.put(key, text, { ...options, ...sight });
        return true;
      } catch (error) {
        const wasCreated = held === undefined && error instanceof ClientError && error.code === "condition-failed";
        if (!wasCreated || left === 1) throw error;
      }
    }
  };

  return {
    add: (key, elements, options = {}) =>
      change(key, "union", options, (text) => {
        const held = partsIn(key, text, "[");
        const known = new Set(held.map((slice) => canonical(JSON.parse(slice))));
        const more = elements.filter((element) => !known.has(canonical(element)));
        return more.length === 0 ? undefined : `[${[...held, ...more.map(jsonOf)].join(",")}]`;
      }),
    remove: (key, elements, options = {}) =>
      change(key, "union", options, (text) => {
        const held = partsIn(key, text, "[");
        const unwanted = new Set(elements.map(canonical));
        const rest = held.filter((slice) => !unwanted.has(canonical(JSON.parse(slice))));
        return rest.length === held.length ? undefined : `[${rest.join(",")}]`;
      }),
    patch: (key, changes, options = {}) =>
      change(key, "fields", options, (text) => {
        const held = new Map(partsIn(key, text, "{").map((slice) => [nameIn(slice), slice]));
        let isSame = text !== undefined;
        for (const [name, value] of Object.entries(changes)) {
          const old = held.get(name);
          const slice = value === undefined ? undefined : `${JSON.stringify(name)}:${jsonOf(value)}`;
          if (old === slice || (old !== undefined && slice !== undefined && areEqual(old, slice))) continue;
          isSame = false;
          if (slice === undefined) held.delete(name);
          else held.set(name, slice);
        }
        return isSame ? undefined : `{${[...held.values()].join(",")}}`;
      }),
  };
}

function policyProblem(merge: NodeState["merge"], key: string, needed: string): ClientError | undefined {
  if (merge === undefined) return new ClientError("refused", "the node is of an older release, and does not say how its keys merge");
  const [rule] = merge.filter(({ prefix }) => key.startsWith(prefix)).sort((a, b) => b.prefix.length - a.prefix.length);
  const policy = rule?.policy ?? "latest";
  if (policy === needed) return undefined;
  const message = `${JSON.stringify(key)} has the merge policy ${policy}, under which one of two changes at the same time would be lost`;
  return new ClientError("invalid", message, { hint: `Start the nodes with --merge 'PREFIX=${needed}' for such keys.`, field: "key" });
}

/** Throws `invalid` when it is of another kind. */
function partsIn(key: string, text: string | undefined, opening: "[" | "{"): string[] {
  if (text === undefined) return [];
  if (text.trimStart().startsWith(opening)) return slicesOf(text);
  throw new ClientError("invalid", `${JSON.stringify(key)} holds no ${opening === "[" ? "array" : "object"}`, { field: "key" });
}

function areEqual(one: string, other: string): boolean {
  return canonical(JSON.parse(`{${one}}`)) === canonical(JSON.parse(`{${other}}`));
}

/** Equal for what is equal in JSON: the order of properties means nothing. */
function canonical(value: unknown): string {
  return (
    JSON.stringify(value, (_, part: unknown) => {
      if (typeof part !== "object" || part === null || Array.isArray(part)) return part;
      return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
    }) ?? "undefined"
  );
}

/**
 * What is left of a value's time when it is written anew, so that changing it does not prolong it. `askedMs`: when the value was asked for. The way there and back
 * is taken off too, or each change would put the end off a little.
 */
export function timeLeft(expiresInMs: number | undefined, askedMs: number): number | undefined {
  return expiresInMs === undefined ? undefined : Math.max(1, expiresInMs - (performance.now() - askedMs));
}
