/** Validation of keys and operations, shared by every store behind the key-value interface. Each throws `invalid` or `too-large`. */
import { checkNotReserved, isBinaryKey } from "../data/reserved-keys.ts";
import { KEY_BYTES_MAX, NAME_BYTES_MAX } from "../data/codec.ts";
import { keyToBytes, type EntryKey } from "../data/layout.ts";
import { ConcordError } from "../errors.ts";
import { validateJson } from "../json/json.ts";
import { checkBytes } from "../json/text.ts";
import { decimalOf, PLACES_MAX } from "../policy/decimal.ts";
import type { PolicyName } from "../policy/names.ts";
import { COLLECTION_TYPES, type CollectionWrite } from "./collections.ts";
import type { Increment, Put } from "./operation.ts";

export const TTL_MAX_MS = 100 * 366 * 86_400_000;

/** Returns the key as a byte string. */
export function checkKey(key: string): EntryKey {
  if (key === "") throw new ConcordError("invalid", "the key is empty; a key has 1 to 1024 bytes", { limit: "key-length" });
  const bytes = keyToBytes(key);
  if (bytes.length > KEY_BYTES_MAX) {
    const what = isBinaryKey(bytes) ? "the key is not UTF-8, and its spelling as text" : "the key";
    throw new ConcordError("too-large", `${what} has ${bytes.length} bytes; the limit is ${KEY_BYTES_MAX}`, { limit: "key-length" });
  }
  checkNotReserved(bytes);
  return bytes;
}

/** `at` is the operation's position in its write. */
export function checkValue({ value, contentType = "", validated }: Put, bytesMax: number, at: number): void {
  checkBytes(value, contentType === "", bytesMax, at);
  if (contentType === "" && validated !== true) checkJson(value);
  // A UTF-16 code unit takes at most three bytes in UTF-8.
  if (3 * contentType.length > NAME_BYTES_MAX && Buffer.byteLength(contentType) > NAME_BYTES_MAX)
    throw new ConcordError("invalid", `a content type can have at most ${NAME_BYTES_MAX} bytes`);
}

export function checkIncrement(by: Increment["by"]): void {
  if (by instanceof Map) return by.forEach(checkIncrement);
  if (typeof by === "string" && decimalOf(by) === undefined)
    throw new ConcordError("invalid", `an increment must be a number with at most ${PLACES_MAX} decimal places`);
  if (typeof by !== "string" && !Number.isSafeInteger(by))
    throw new ConcordError("invalid", "an increment must be an integer of at most 2^53 - 1");
}

export function checkTtl(ttlMs: number | undefined): void {
  if (ttlMs !== undefined && !(ttlMs > 0 && ttlMs <= TTL_MAX_MS))
    throw new ConcordError("invalid", "the time to live must be over 0 and at most a hundred years");
}

function checkJson(value: Uint8Array): void {
  const checked = validateJson(Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("utf8"));
  if (!checked.ok) throw new ConcordError("invalid", `the value is not JSON (${checked.problem}); set a content type to store other data`);
}

export function checkCollectionWrite(
  { type, changes, dropsLost }: CollectionWrite,
  policy: PolicyName,
  bytesMax: number,
  operation: number,
): void {
  if (dropsLost === true) return;
  const invalid = (message: string): ConcordError => new ConcordError("invalid", message, { operation });
  if (!COLLECTION_TYPES.includes(type)) throw invalid(`the type of a collection is one of ${COLLECTION_TYPES.join(", ")}`);
  if (
    policy !== "latest" &&
    policy !== "siblings" &&
    policy !== "agreed" &&
    policy !== (type === "hash" ? "fields" : type === "set" ? "union" : "")
  )
    throw new ConcordError("invalid", `the merge policy of this key is ${policy}, so its value must be ${NEEDS[policy]}`, {
      operation,
      limit: "key-policy",
    });
  for (const change of changes) {
    const json = "json" in change ? change.json : undefined;
    const checked = json === undefined ? undefined : validateJson(json);
    if (checked?.ok === false) throw invalid(`a member is not JSON (${checked.problem})`);
    const value = json === undefined ? ("value" in change ? (change.value?.length ?? 0) : 0) : Buffer.byteLength(json) - 2;
    const name = "name" in change && type !== "list" && type !== "stream" ? change.name.length : 0;
    if (Math.max(name, value) > bytesMax && change.kind !== "remove") {
      const message = `a member has ${Math.max(name, value)} bytes; the limit on this node is ${bytesMax} (--max-value)`;
      throw new ConcordError("too-large", message, { operation, limit: "value-size" });
    }
    if (name + value > MEMBER_BYTES_MAX)
      throw new ConcordError("too-large", `a name and its value can have ${MEMBER_BYTES_MAX} bytes together`, {
        operation,
        limit: "value-size",
      });
  }
}

/** Like any entry, a member must fit into one message. */
const MEMBER_BYTES_MAX = 8 * 1024 * 1024;

const NEEDS = { fields: "a JSON object", union: "a JSON array", max: "a number", min: "a number", counter: "a whole number" } as const;
