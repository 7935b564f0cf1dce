/**
 * Updates to part of a value: elements of a set (merge policy `union`) and properties of an object (`fields`).
 *
 * The client reads the whole value and writes it back with its token. These two policies treat such a write as a difference from what was
 * read, so concurrent changes on any node are preserved. Keys with another policy are rejected: a conditional write with retries would
 * protect two writers on the same node, but would silently lose an update made on another node.
 */
import { createCalls, type PutWithHeaders } from "./calls.ts";
import { ClientError } from "./error.ts";
import { nameIn, slicesOf } from "../../core/json/json-slices.ts";
import { statusOf, type Nodes } from "./nodes.ts";
import type { Order } from "./order.ts";
import { STRING_OR_NUMBER } from "./original-parts.ts";
import type { SessionMemory } from "./session.ts";
import type { NodeState, PartCalls, PartOptions } from "./types.ts";
import { AS_TEXT, jsonOf } from "./value.ts";

/** Another client may create the key first, and then delete it again. */
const TRIES = 10;

/** Merge policies only change when a node restarts, so they can be cached. */
const RULES_CACHE_MS = 60_000;

interface Update {
  readonly text: string;
  /** The positions of the parts that the caller named. Unchanged ones are written too, so that they survive a concurrent removal. */
  readonly written: readonly number[];
  readonly isChanged: boolean;
}

/** Pass `memory` to run the methods in a session. */
export function createPartCalls(nodes: Nodes, order: Order, memory?: SessionMemory): PartCalls<Record<string, unknown>> {
  // Work on JSON text, so that untouched parts stay exactly as they were written.
  const store = createCalls({ ...nodes, codec: AS_TEXT }, memory);
  let rules: { readonly merge: NodeState["merge"]; readonly atMs: number } | undefined;

  const checkPolicy = async (key: string, needed: string, signal: AbortSignal | undefined): Promise<void> => {
    if (rules === undefined || performance.now() - rules.atMs > RULES_CACHE_MS) {
      rules = { merge: (await statusOf(nodes, signal)).merge, atMs: performance.now() };
    }
    const problem = policyError(rules.merge, key, needed);
    if (problem === undefined) return;
    rules = undefined;
    throw problem;
  };

  /** `next` computes the update from the old text, or returns undefined if there is nothing to write. */
  const changeNow = async (
    key: string,
    policy: string,
    { signal, copies = 1, ttlMs }: PartOptions,
    next: (text: string | undefined) => Update | undefined,
  ): Promise<boolean> => {
    await checkPolicy(key, policy, signal);
    for (let triesLeft = TRIES; ; triesLeft--) {
      const requestedMs = performance.now();
      const current = await store.read(key, { signal });
      // A binary value becomes "", which is rejected as neither an array nor an object.
      const update = next(current === undefined ? undefined : typeof current.value === "string" ? current.value : "");
      if (update === undefined) return false;
      const headers = { "concord-changed": positionsText(update.written) };
      const expiry = ttlMs === undefined && { keepsTtl: current !== undefined, ttlMs: timeLeft(current?.expiresInMs, requestedMs) };
      const options: PutWithHeaders = { signal, copies, headers, ttlMs, ...expiry };
      const precondition = current === undefined ? { ifAbsent: true } : { token: current.token };
      try {
        await store.put(key, update.text, { ...options, ...precondition });
        return update.isChanged;
      } catch (error) {
        const isOutdated = error instanceof ClientError && error.code === "condition-failed";
        if (!isOutdated || triesLeft === 1) throw error;
      }
    }
  };

  const change: typeof changeNow = (key, policy, options, next) =>
    order.run([key], "other", options.signal, () => changeNow(key, policy, options, next));

  return {
    async add(key, elements, options = {}) {
      const added = elements.map(jsonOf);
      return change(key, "union", options, (text) => {
        const current = partsIn(key, text, "[");
        if (added.length === 0) return undefined;
        const positions = new Map(current.map((slice, at) => [canonical(slice), at]));
        const all = [...current];
        const written = added.map((element) => positions.get(canonical(element)) ?? all.push(element) - 1);
        return { text: `[${all.join(",")}]`, written, isChanged: all.length > current.length };
      });
    },
    async remove(key, elements, options = {}) {
      const unwanted = new Set(elements.map(jsonOf).map(canonical));
      return change(key, "union", options, (text) => {
        const current = partsIn(key, text, "[");
        const rest = current.filter((slice) => !unwanted.has(canonical(slice)));
        return rest.length === current.length ? undefined : { text: `[${rest.join(",")}]`, written: [], isChanged: true };
      });
    },
    async patch(key, changes, options = {}) {
      // A Map or a stream has no properties, and would count as no change.
      jsonOf(changes);
      const sliceOf = (name: string, value: unknown) => (value === undefined ? undefined : `${JSON.stringify(name)}:${jsonOf(value)}`);
      const slices = new Map(Object.entries(changes).map(([name, value]) => [name, sliceOf(name, value)]));
      return change(key, "fields", options, (text) => {
        const current = new Map(partsIn(key, text, "{").map((slice) => [nameIn(slice), slice]));
        let isSame = text !== undefined;
        for (const [name, slice] of slices) {
          const old = current.get(name);
          if (old === slice || (old !== undefined && slice !== undefined && areEqual(old, slice))) continue;
          isSame = false;
          if (slice === undefined) current.delete(name);
          else current.set(name, slice);
        }
        const written = [...current.keys()].flatMap((name, at) => (slices.has(name) ? at : []));
        return isSame && written.length === 0 ? undefined : { text: `{${[...current.values()].join(",")}}`, written, isChanged: !isSame };
      });
    },
  };
}

/** More would not fit into a header. */
const POSITIONS_MAX = 1_000;

/** Tells the node which parts to write, so that the others are not restored if they have been deleted since the read. */
function positionsText(positions: readonly number[]): string {
  return positions.length === 0 ? "none" : positions.length > POSITIONS_MAX ? "any" : positions.join(",");
}

function policyError(merge: NodeState["merge"], key: string, needed: string): ClientError | undefined {
  const [rule] = merge.filter(({ prefix }) => key.startsWith(prefix)).sort((a, b) => b.prefix.length - a.prefix.length);
  const policy = rule?.policy ?? "latest";
  if (policy === needed) return undefined;
  const message = `${JSON.stringify(key)} has the merge policy ${policy}, which would lose one of two concurrent changes`;
  return new ClientError("invalid", message, { hint: `Start the nodes with --merge 'PREFIX=${needed}' for such keys.`, field: "key" });
}

/** Throws `invalid` if the value is not the expected kind of container. */
function partsIn(key: string, text: string | undefined, opening: "[" | "{"): string[] {
  if (text === undefined) return [];
  if (text.trimStart().startsWith(opening)) return slicesOf(text);
  throw new ClientError("invalid", `${JSON.stringify(key)} does not hold an ${opening === "[" ? "array" : "object"}`, { field: "key" });
}

function areEqual(one: string, other: string): boolean {
  return canonical(`{${one}}`) === canonical(`{${other}}`);
}

/** Serializes with sorted properties, so that equal JSON values give equal strings. Numbers become strings first, or parsing would round them. */
function canonical(json: string): string {
  const tagged = json.replace(STRING_OR_NUMBER, (token) => (token[0] === '"' ? `"s${token.slice(1)}` : `"n${exactNumber(token)}"`));
  return JSON.stringify(JSON.parse(tagged), (_, part: unknown) => {
    if (typeof part !== "object" || part === null || Array.isArray(part)) return part;
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

/** One spelling for each number: 1.50, 15e-1 and 0.15e1 all give "15e-1". */
function exactNumber(token: string): string {
  const [, sign, whole = "", fraction = "", exponent = "0"] = /^(-?)(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(token)!;
  const digits = (whole + fraction).replace(/^0+/, "");
  let end = digits.length;
  while (digits[end - 1] === "0") end--;
  return end === 0 ? "0" : `${sign}${digits.slice(0, end)}e${Number(exponent) - fraction.length + digits.length - end}`;
}

/**
 * The time to live to use when rewriting a value, so that the update does not extend it. `requestedMs` is when the read was sent.
 * Subtracting the round trip keeps each update from delaying the expiry slightly.
 */
export function timeLeft(expiresInMs: number | undefined, requestedMs: number): number | undefined {
  return expiresInMs === undefined ? undefined : Math.max(1, expiresInMs - (performance.now() - requestedMs));
}
