/**
 * The keys as an embedding program gets them. Its arguments may come from plain JavaScript, and a wrong one could stop the node's loop, so
 * they are checked. Bytes are copied in both directions, because the store keeps recent values in memory.
 */
import { isUtf8 } from "node:buffer";
import { isUint8Array } from "node:util/types";
import * as v from "valibot";
import { ConcordError } from "../../core/errors.ts";
import type { Collection } from "../../core/interface/collections.ts";
import type { Kv, KvEvent, KvOperation, KvReceipt, KvValue, KvWriteOptions } from "../../core/interface/kv.ts";
import type { ClusterKv } from "../../core/routing/cluster-kv.ts";
import { keepValue } from "../../core/routing/kept-pages.ts";
import { checkOptionNames } from "../options.ts";
import { operationSchema } from "./operation-schema.ts";

const bytes = v.pipe(
  v.custom<Uint8Array>(isUint8Array, "must be a Uint8Array, such as Buffer.from(value)"),
  v.transform((given) => Buffer.from(given)),
);
const key = v.pipe(
  v.string(),
  v.check((text) => text.isWellFormed(), "has an unpaired surrogate"),
);
const time = v.optional(v.pipe(v.number(), v.safeInteger(), v.minValue(0)));
const entries = {
  ...operationSchema(bytes).entries,
  ...{ key, writtenMs: time, keptExpiryMs: time, changedParts: v.optional(v.array(v.pipe(v.number(), v.integer()))) },
  contentType: v.optional(v.pipe(v.string(), v.regex(/^\P{Cc}*$/u, "has a control character, which no header can hold"))),
};
// Without `validated`, no caller can store broken JSON.
const operation = v.pipe(
  v.omit(v.object(entries), ["validated"]),
  v.check(({ value, contentType = "" }) => contentType !== "" || value === undefined || isUtf8(value), "has JSON that is not UTF-8"),
);
const operations = v.array(operation);

const OF_OPERATION = Object.keys(entries);
/** A router's source may pass its options on to a node, so these include `omitsVersions`, and those of a count `rank`. */
const OF_PAGE = ["prefix", "after", "limit", "bytesMax", "omitsMembers", "omitsLargeCollections", "omitsVersions", "includesHidden"];
const OF_LIST = [...OF_PAGE, "start", "end", "reverse", "separator", "revision"];

/** Throws `invalid`. */
function checked<T>(name: string, schema: v.GenericSchema<unknown, T>, given: unknown): T {
  const { issues: [issue] = [], output } = v.safeParse(schema, given, { abortEarly: true });
  if (issue === undefined) return output as T;
  const path = v.getDotPath(issue);
  // The library's own messages quote the value, which may be a secret.
  const problem = issue.message.startsWith("Invalid") ? `must be ${issue.expected ?? `a valid ${issue.type}`}` : issue.message;
  throw new ConcordError("invalid", `${name}${path === null ? "" : `.${path}`} ${problem}`);
}

/** Replaces the bytes and values in a result with copies. */
function owned<T>(result: T): T;
function owned(result: unknown): unknown {
  if (typeof result !== "object" || result === null || result instanceof Map) return result;
  if (isUint8Array(result)) return Buffer.from(result);
  if (Array.isArray(result)) return result.map((one: unknown) => owned(one));
  if ("tag" in result) return ownedValue(result as KvValue);
  return Object.fromEntries(Object.entries(result).map(([name, part]) => [name, owned(part)]));
}

/** Changes the value in place, so that its token is still computed only on demand. A collection's JSON is built for each read. */
function ownedValue(value: KvValue): KvValue {
  const view = value.collection;
  if (view === undefined) return Object.assign(value, { value: Buffer.from(value.value) });
  const collection: Collection = {
    ...view,
    count: view.count,
    get: (name) => owned(view.get(name)),
    *members(range) {
      for (const member of view.members(range)) yield owned(member);
    },
    countIn: (range) => view.countIn(range),
    slice: (...range) => owned(view.slice(...range)),
    rank: (name) => view.rank(name),
    random: (...choice) => owned(view.random(...choice)),
  };
  return Object.assign(value, { collection });
}

/** All watchers of a key share its event. */
function ownedEvent(event: KvEvent): KvEvent {
  return { ...event, value: event.value && ownedValue(keepValue(event.value)) };
}

function known<T>(call: string, options: T, names: readonly string[]): T {
  checkOptionNames(call, options, names);
  // The node's loop computes with it.
  checked("copies", v.nullish(v.union([v.number(), v.string()], "must be a number")), (options as KvWriteOptions | undefined)?.copies);
  return options;
}

/** Null counts as a missing option, but never as the missing value of a deletion. */
function withoutNulls(given: object): object {
  const properties = Object.entries(known("an operation of write", given ?? {}, OF_OPERATION));
  const nulls = properties.filter(([name, part]) => part === null && name !== "value");
  return nulls.length === 0 ? given : { ...given, ...Object.fromEntries(nulls.map(([name]) => [name, undefined])) };
}

function checkedWrite(write: Kv["write"]): Kv["write"] {
  return async (given, options): Promise<KvReceipt> => {
    const copied = checked("operations", operations, Array.isArray(given) ? given.map(withoutNulls) : given) as KvOperation[];
    const receipt = await write(copied, known("write", options, ["copies", "local", "withValues", "onConflict"]));
    if (receipt.values === undefined && copied.every(({ collection }) => collection === undefined)) return receipt;
    const { changed, tokens, tags, copies, values, collections } = receipt;
    return owned({ changed, tokens, tags, copies, values, collections });
  };
}

export function publicKv(kv: Kv): Kv {
  return {
    ...kv,
    get: (given) => owned(kv.get(checked("the key", key, given))),
    siblings: (given) => owned(kv.siblings(checked("the key", key, given))),
    why: (given) => owned(kv.why(checked("the key", key, given))),
    refresh: async (given, options) => kv.refresh(checked("the key", key, given), known("refresh", options, ["copies", "token"])),
    holders: async (given) => kv.holders(checked("the key", key, given)),
    write: checkedWrite((...write) => kv.write(...write)),
    list: (options) => owned(kv.list(known("list", options, OF_LIST))),
    conflicts: (options) => owned(kv.conflicts(known("conflicts", options, OF_PAGE))),
    count: (options) => kv.count(known("count", options, ["prefix", "start", "rank"])),
    watch(prefix, listener) {
      checked("the listener", v.function(), listener);
      return kv.watch(checked("the prefix", key, prefix), (event) => listener(ownedEvent(event)));
    },
  };
}

export function publicClusterKv(keys: ClusterKv): ClusterKv {
  return {
    get: async (given) => owned(await keys.get(checked("the key", key, given))),
    read: async (given, options) =>
      owned(await keys.read(checked("keys", v.array(key), given), known("read", options, ["copies", "token", "withSiblings"]))),
    why: async (given) => owned(await keys.why(checked("the key", key, given))),
    holders: async (given) => keys.holders(checked("the key", key, given)),
    write: checkedWrite((...write) => keys.write(...write)),
    list: async (options) => owned(await keys.list(known("list", options, OF_LIST))),
    conflicts: async (options) => owned(await keys.conflicts(known("conflicts", options, OF_PAGE))),
    count: (options) => keys.count(known("count", options, ["prefix", "start"])),
    watch(prefix, watcher) {
      checked("watcher", v.object({ onEvent: v.function() }), watcher);
      return keys.watch(checked("the prefix", key, prefix), {
        onEvent: (event) => watcher.onEvent(ownedEvent(event)),
        onGap: () => watcher.onGap?.(),
        onOutage: (outage) => watcher.onOutage?.(outage),
        ...(watcher.onStarting && { onStarting: (started) => watcher.onStarting!(started) }),
      });
    },
  };
}
