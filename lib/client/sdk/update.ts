/**
 * `update`: reads a value, changes it, and writes it back if it is still the same.
 *
 * The write has the read's ETag as its condition, so it fails on any node that holds another version. It also has the read's version token,
 * so that only the edited members of a collection are written, and merge with edits on other nodes.
 */
import { areSameBytes, createCalls } from "./calls.ts";
import { bytesOf, createConflictCalls, showingFirstValue } from "./conflicts.ts";
import { ClientError } from "./error.ts";
import { propertiesIn } from "../../core/json/json-slices.ts";
import type { KeyType } from "./member-types.ts";
import type { Nodes } from "./nodes.ts";
import { AT_ONCE, type Order } from "./order.ts";
import { withOriginalParts } from "./original-parts.ts";
import { timeLeft } from "./parts.ts";
import type { SessionMemory } from "./session.ts";
import { pause } from "./signals.ts";
import type { Found, Sibling, UpdateCalls, UpdateOptions } from "./types.ts";
import { AS_TEXT, type TextOrBytes, type ValueCodec } from "./value.ts";

/** A try fails only because another write has succeeded, so this many concurrent updates all get through. */
const TRIES_MAX = 100;

/** The pause is random, up to a limit that doubles. */
const PAUSE_MS = 5;
const PAUSE_MS_MAX = 500;

type Change = (value: unknown) => unknown;

export function createUpdate(nodes: Nodes, order: Order, memory?: SessionMemory): UpdateCalls<Record<string, unknown>>["update"] {
  // Work on JSON text, so that untouched parts stay exactly as they were written.
  const exact = { ...nodes, codec: AS_TEXT };
  const store = createCalls(showingFirstValue(exact), memory);
  const conflicts = createConflictCalls(exact, store, AT_ONCE);

  const update = async (key: string, change: Change, { triesMax = TRIES_MAX, ...options }: UpdateOptions): Promise<undefined> => {
    const { signal = new AbortController().signal, copies = 1, ttlMs } = options;
    for (let tries = 1; ; tries++) {
      const requestedMs = performance.now();
      const found = await store.read<TextOrBytes>(key, { signal });
      if (found?.type === "counter" || options.type === "counter") {
        const message = `${JSON.stringify(key)} is a counter, and update would lose what other nodes count meanwhile; call increment`;
        throw new ClientError("wrong-type", message, { hint: "Add with increment, or set the counter with put." });
      }
      const { value, body, contentType } = await changed(nodes.codec, found, change, options.contentType);
      if (body === undefined) return undefined;
      const isSame = found?.contentType === contentType && areSameBytes(bytesOf(found.value), bytesOf(body));
      if (isSame && copies === 1 && ttlMs === undefined) return value as never;
      const alternatives = found !== undefined && found.siblings > 1 ? await conflicts.siblings<TextOrBytes>(key, { signal }) : [];
      if (alternatives.length > 0 && replacesHidden(found!, body, alternatives))
        throw new ClientError(
          "conflict",
          `${JSON.stringify(key)} has a conflict, whose hidden value the update would ignore; call resolve first`,
        );
      const condition = found === undefined ? { ifAbsent: true } : { ifMatch: found.etag, token: found.token };
      const expiry = ttlMs === undefined && { keepsTtl: found !== undefined, ttlMs: timeLeft(found?.expiresInMs, requestedMs) };
      try {
        if (isEmptied(found, body)) await store.delete(key, { signal, copies, ifMatch: found!.etag, token: found!.token });
        else await store.put(key, body, { type: typeToKeep(found, body), ...options, ...condition, ...expiry, contentType });
        return value as never;
      } catch (error) {
        // A browser may have resent the write, whose condition then fails against its own first copy.
        if (!(error instanceof ClientError) || error.code !== "condition-failed" || error.mayBeStored) throw error;
        const message = `others have changed ${JSON.stringify(key)} during ${tries} tries, and nothing was written; try again later`;
        if (!(tries < triesMax)) throw new ClientError("condition-failed", message, { cause: error });
      }
      await pause(Math.random() * Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** tries), signal);
    }
  };

  return (key, change, options = {}) =>
    order.update(key, options.signal, (invoke) => update(key, (value) => invoke(() => change(value as never)), options));
}

/** Calls `change` with the value as the application represents it. `body` is undefined if a missing key is to stay missing. */
async function changed(codec: ValueCodec, found: Found<TextOrBytes> | undefined, change: Change, givenType = found?.contentType) {
  // The bytes are a copy, which `change` may alter in place.
  const value = await change(found && codec.decode(bytesOf(found.value).slice(), found.contentType));
  if (value === undefined && found === undefined) return { value, body: undefined, contentType: "" };
  if (value === undefined) throw new ClientError("invalid", "the function of update has returned undefined; return the new value");
  const { body, contentType } = codec.encode(value, givenType);
  const wasParsed = typeof found?.value === "string" && typeof body === "string" && contentType === found.contentType;
  return { value, body: wasParsed ? withOriginalParts(found.value, body) : body, contentType };
}

/** An agreed hash or set is one value, which a put without a type would turn into a string. */
function typeToKeep(found: Found<TextOrBytes> | undefined, body: TextOrBytes): KeyType | undefined {
  const type = found?.token.startsWith("agreed.") === true ? found.type : undefined;
  const opening = String.fromCharCode(bytesOf(body)[0] ?? 0);
  return (type === "hash" && opening === "{") || (type === "set" && opening === "[") ? type : undefined;
}

/** A collection cannot be empty, and a put would store `[]` as a string value. */
function isEmptied(found: Found<TextOrBytes> | undefined, body: TextOrBytes): boolean {
  const isCollection = found?.type !== undefined && found.type !== "string";
  return isCollection && ["[]", "{}"].includes(new TextDecoder().decode(bytesOf(body).subarray(0, 3)));
}

/** Whether the write decides on a value that `change` has not seen. In a hash or a sorted set, only writing a contested field does. */
function replacesHidden(found: Found<TextOrBytes>, body: TextOrBytes, alternatives: readonly Sibling<TextOrBytes>[]): boolean {
  if (!alternatives.every(({ type }) => type === found.type && (type === "hash" || type === "zset"))) return true;
  const fieldsOf = (json: TextOrBytes) => propertiesIn(typeof json === "string" ? json : new TextDecoder().decode(json));
  const [before, after] = [fieldsOf(found.value), fieldsOf(body)];
  const isWritten = (name: string): boolean => after.get(name) !== before.get(name);
  return alternatives.some(({ value }) => [...fieldsOf(value)].some(([name, text]) => text !== before.get(name) && isWritten(name)));
}
