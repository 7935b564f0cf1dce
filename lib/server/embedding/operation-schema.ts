/** The types in a `KvOperation`, for those that come from outside: from an embedding program, or from another node. */
import * as v from "valibot";
import { COLLECTION_TYPES } from "../../core/interface/collections.ts";

export const text = v.optional(v.string());
export const flag = v.optional(v.boolean());
export const number = v.optional(v.number());
const amount = v.union([v.number(), v.string()]);

const condition: v.GenericSchema = v.variant("kind", [
  v.object({ kind: v.picklist(["absent", "present", "lost"]) }),
  v.object({ kind: v.picklist(["matching", "unmatched"]), tags: v.array(v.string()), onlyGuards: flag }),
  v.object({ kind: v.literal("all"), conditions: v.array(v.lazy(() => condition)) }),
]);

/** `bytes` checks each name and value. */
export function operationSchema(bytes: v.GenericSchema<Uint8Array>) {
  const change = v.variant("kind", [
    v.object({
      ...{ kind: v.literal("set"), name: bytes, value: v.optional(bytes), score: number, json: text },
      ttlMs: v.optional(v.union([v.number(), v.literal("keep")])),
    }),
    v.object({ kind: v.literal("remove"), name: bytes }),
    v.object({ kind: v.literal("increment"), name: bytes, by: amount }),
    v.object({ kind: v.literal("expire"), name: bytes, ttlMs: number }),
    v.object({ kind: v.literal("push"), end: v.picklist(["left", "right"]), value: bytes, json: text }),
    v.object({ kind: v.literal("insert"), left: bytes, right: bytes, value: bytes }),
  ]);

  return v.object({
    ...{ key: v.string(), value: v.optional(bytes), contentType: text, validated: flag, token: text, beside: flag, touch: flag },
    ...{ ttlMs: number, keptExpiryMs: number, writtenMs: number, increment: v.optional(amount), condition: v.optional(condition) },
    increments: v.optional(v.map(v.string(), amount)),
    parts: v.optional(v.picklist(["fields", "union"])),
    isCounter: flag,
    partTtlsMs: v.optional(v.map(v.string(), number)),
    collection: v.optional(v.object({ type: v.picklist(COLLECTION_TYPES), changes: v.array(change), replaces: flag, dropsLost: flag })),
  });
}
