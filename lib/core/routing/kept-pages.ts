/** Copies a page of this node's keys, for use after an `await`. Listed values are views of the storage's memory, which later writes reuse. */
import type { KvListing, KvValue } from "../interface/kv.ts";

export function keepPage<Page extends KvListing>(page: Page): Page {
  return { ...page, entries: page.entries.map(({ key, value }) => ({ key, value: keepValue(value) })) };
}

/** A collection reads its members on demand, so it holds no views. */
export function keepValue(value: KvValue): KvValue {
  if (value.collection !== undefined) return value;
  const { contentType, token, tag, dot, siblings, rule, expiresAtMs, expiresInMs, writer, writtenMs, writtenTick = 0 } = value;
  const { partsExpireAtMs, partsExpireInMs } = rule === "fields" ? value : {};
  return {
    ...{ contentType, value: Buffer.from(value.value), token, tag, dot, siblings, rule, expiresAtMs, expiresInMs },
    ...{ writer, writtenMs, writtenTick },
    ...(siblings > 1 && { contested: value.contested }),
    ...(partsExpireAtMs && partsExpireInMs && { partsExpireAtMs, partsExpireInMs }),
  };
}
