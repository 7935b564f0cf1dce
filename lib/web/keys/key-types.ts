/** The types of keys, as /v1 names them. */
export type CollectionType = "hash" | "list" | "set" | "zset" | "stream";
export type KeyType = "string" | "counter" | CollectionType;

/** A value of each type, as the JSON that creates it. */
export const EXAMPLES: Readonly<Record<KeyType, string>> = {
  string: "",
  counter: "0",
  hash: '{ "field": "value" }',
  list: '["first", "second"]',
  set: '["member"]',
  zset: '{ "member": 1.5 }',
  stream: '[{ "id": "1-0", "fields": ["field", "value"] }]',
};

export const KEY_TYPES = Object.keys(EXAMPLES) as readonly KeyType[];

export function isCollection(type: KeyType): type is CollectionType {
  return type !== "string" && type !== "counter";
}
