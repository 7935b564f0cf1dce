/** How a collection of a draft looks to a command that reads its key. */
import { collectionJson, textOfBytes } from "../collections/member-json.ts";
import type { Collection, CollectionType } from "../interface/collections.ts";
import type { KvValue } from "../interface/kv.ts";
import type { PolicyName } from "../policy/names.ts";
import { UNSTORED, type Expiry } from "./drafted-key.ts";

const RULES: Record<CollectionType, PolicyName> = { hash: "fields", set: "union", zset: "latest", list: "latest", stream: "latest" };

/** A value whose JSON is built only when it is read. A class, because an object literal with getters is slow to create. */
export class DraftedCollectionValue implements KvValue {
  readonly token = UNSTORED.token;
  readonly dot = UNSTORED.dot;
  readonly siblings = UNSTORED.siblings;
  readonly writer = UNSTORED.writer;
  readonly writtenMs = UNSTORED.writtenMs;
  readonly contentType = "";
  readonly collection: Collection;
  readonly rule: PolicyName;
  readonly expiresAtMs: number;
  readonly expiresInMs: number | undefined;
  readonly tag: string;

  constructor(collection: Collection, expiry: Expiry, tag: string) {
    this.collection = collection;
    this.rule = RULES[collection.type];
    this.expiresAtMs = expiry.expiresAtMs;
    this.expiresInMs = expiry.expiresInMs;
    this.tag = tag;
  }

  get value(): Uint8Array {
    return jsonOf(this.collection);
  }

  get partsExpireAtMs(): ReadonlyMap<string, number> {
    const expiring = [...this.collection.members()].filter((member) => member.expiresAtMs !== 0);
    return new Map(expiring.map((member) => [textOfBytes(member.name), member.expiresAtMs]));
  }
}

export function jsonOf(collection: Collection): Buffer {
  return Buffer.from(collectionJson(collection.type, collection.members()), "utf8");
}
