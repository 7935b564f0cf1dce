/** Detects and reads the dumps of Consul, etcd, PouchDB and CouchDB. Consul and etcd encode values in base64, and etcd its keys too. */
import { isUtf8 } from "node:buffer";
import { membersOf } from "../../core/json/json-parts.ts";
import { has, hasOnly, hasString, isListOf, type JsonShape } from "./json-shape.ts";
import { checkMetadata, readObject, readParts, splitRecords, splitWrapper, type Members } from "./json-splitter.ts";
import { FormatError, recordOf, type Parsed, type Reader, type Report, type Text } from "./records.ts";
import { bytesOfBase64, recordEndOf, jsonObject, keyOfJson, tryParse } from "./values.ts";

/** `consul kv export` uses lower-case names, and Consul's HTTP API capitalised ones. Without flags, only the user can tell them from pairs. */
export function isConsul({ kind, members }: JsonShape, isNamed: boolean): boolean {
  if (isNamed && kind === "array" && (members.has("key") || members.has("Key"))) return true;
  const isExport = has(members, "key", "flags", "value") && hasOnly(members, ["key", "flags", "value", "namespace", "partition"]);
  return kind === "array" && (isExport || has(members, "Key", "Flags", "Value"));
}

/** Whether each value in the start of a list of pairs is text in base64, as in a Consul export that has lost its flags. */
export function mayBeConsul({ kind, members }: JsonShape, sample: string): boolean {
  const values = Array.from(sample.matchAll(/"value"\s*:\s*("[^"]*"|[^\s"])/g), ([, json]) => bytesOfBase64(tryParse(json)));
  const isText = (bytes: Buffer | undefined): boolean => bytes !== undefined && isUtf8(bytes) && !bytes.includes(0);
  return kind === "array" && hasOnly(members, ["key", "value"]) && values.every(isText) && values.some((bytes) => bytes!.length > 0);
}

export const readConsul: Reader = (text, { warn }) =>
  readParts(text, splitRecords, (part) =>
    readObject(part, (members) => {
      const { line } = part;
      const get = (name: string): unknown => tryParse(members.get(name.toLowerCase()) ?? members.get(name));
      const key = get("Key");
      const value = get("Value");
      if (typeof key !== "string") return { line, why: "the record has no key" };
      // Folders have the value null.
      const bytes = bytesOfBase64(value === null ? "" : value);
      if (bytes === undefined) return { line, key, why: "the value is missing or not base64" };
      if (Number(get("Flags") ?? 0) !== 0) warn("Consul flags were not imported", 1, "left out");
      return { line, key, fields: recordEndOf(bytes) };
    }),
  );

const ETCD_METADATA = ["header", "count", "more"];

export const ETCD_V2 =
  "the file is a listing of etcd's v2 API, which cannot be imported; convert it with: " +
  `jq -c '.. | objects | select(has("value")) | {key, value, ttl: (.ttl // -1)}' FILE | concord import -`;

export function isEtcdV2({ members }: JsonShape): boolean {
  return hasString(members, "action") && members.get("node")?.startsWith("{") === true && hasOnly(members, ["action", "node", "prevNode"]);
}

export function isEtcd({ kind, members }: JsonShape): boolean {
  // A response without keys has only a header.
  const hasHeader = members.get("header")?.includes('"cluster_id"') === true;
  const hasKeys = members.has("count") && isListOf(members, "kvs", "key");
  return kind !== "array" && hasOnly(members, ["kvs", ...ETCD_METADATA]) && (hasHeader || hasKeys);
}

/** etcd omits empty values, so a dump made with --keys-only looks like one of empty values. `allowEmpty` accepts it as that. */
export async function* readEtcd(text: Text, report: Report, allowEmpty: boolean): AsyncGenerator<readonly Parsed[]> {
  let keys = 0;
  let expected = 0;
  let hasValues = false;
  let hasMore = false;
  yield* readParts(text, splitWrapper("kvs"), (part) => {
    if (part.name === "count") expected += Number(tryParse(part.text));
    if (part.name === "more") hasMore ||= part.text === "true";
    if (part.name !== undefined) return checkMetadata(part, ETCD_METADATA);
    keys++;
    return readObject(part, (members) => {
      hasValues ||= members.has("value");
      return parseEtcdKey(members, part.line, report);
    });
  });
  if (keys > 0 && !hasValues && !allowEmpty)
    throw new FormatError("no key has a value: run etcdctl without --keys-only, or add --format=etcd if the values really are empty");
  if (expected > keys) report.incomplete(`it holds ${keys} of ${expected} keys; run etcdctl without --limit`);
  else if (hasMore) report.incomplete("etcd had more keys; run etcdctl without --limit");
}

function parseEtcdKey(members: Members, line: number, { warn }: Report): Parsed {
  const key = bytesOfBase64(tryParse(members.get("key")));
  const value = bytesOfBase64(tryParse(members.get("value") ?? '""'));
  if (key === undefined || value === undefined) return { line, why: "the key or the value is not base64" };
  if (!isUtf8(key)) return { line, key: key.toString("latin1"), why: "the key is not UTF-8 text" };
  if (!/^"?0?"?$/.test(members.get("lease") ?? ""))
    warn("keys with an etcd lease will not expire, because the file lacks the lease's end", 1, "left out");
  return { line, key: key.toString("utf8"), fields: recordEndOf(value) };
}

/** What surrounds the documents in a dump, a view, a query result and a bulk request. */
const COUCH_METADATA = [
  ...["version", "db_type", "start_time", "db_info", "seq"],
  ...["total_rows", "offset", "update_seq"],
  ...["bookmark", "warning", "execution_stats", "new_edits"],
];

/** Undefined for another format. */
export function couchReader({ kind, members }: JsonShape): Reader | undefined {
  // Without a revision, a lone object with an `_id` is more likely a set of keys than a document.
  if (hasString(members, "_id")) return kind !== "object" || members.has("_rev") ? readDocuments : undefined;
  if (kind === "array" || !hasOnly(members, ["docs", "rows", ...COUCH_METADATA])) return undefined;
  const isView = members.has("total_rows") && isListOf(members, "rows", "key");
  const isList = isListOf(members, "docs", "_id") && !members.has("version");
  return isView || isList || members.has("db_info") ? readWrappedDocuments : undefined;
}

const readDocuments: Reader = (text, report) =>
  readParts(text, splitRecords, (part) => readObject(part, (members) => parseDocument(members, part.line, report)));

async function* readWrappedDocuments(text: Text, report: Report): AsyncGenerator<readonly Parsed[]> {
  let documents = 0;
  let expected = 0;
  yield* readParts(text, splitWrapper("docs", "rows"), (part) => {
    if (part.name === "total_rows") expected = Number(part.text);
    if (part.name === "db_info") expected = Number((tryParse(part.text) as { doc_count?: unknown } | null)?.doc_count);
    if (part.name === "bookmark") report.incomplete("it is one page of a query result");
    if (part.name !== undefined) return checkMetadata(part, COUCH_METADATA);
    documents++;
    return readObject(part, (members) => {
      const inRow = members.has("_id") ? undefined : members.get("doc");
      if (inRow === "null") {
        report.warn(DELETED);
        return undefined;
      }
      return parseDocument(membersOf(inRow ?? "") ?? members, part.line, report);
    });
  });
  if (expected > documents) report.incomplete(`it holds ${documents} of ${expected} documents`);
}

const DELETED = "deleted documents were skipped";

/** CouchDB's bookkeeping. Any other member is data, even if its name starts with an underscore. */
const RESERVED = /^_(?:id|rev|revisions|revs_info|conflicts|deleted_conflicts|local_seq|attachments|deleted)$/;

function parseDocument(members: Members, line: number, { warn }: Report): Parsed | undefined {
  const id = keyOfJson(members.get("_id"));
  if (id === undefined) return { line, why: "the document has no _id string (query a view with include_docs=true)" };
  if (members.get("_deleted") === "true") {
    warn(DELETED);
    return undefined;
  }
  if (/^_(?:design|local)\//.test(id)) {
    warn("design and local documents were skipped", 1, "left out");
    return undefined;
  }
  if (members.has("_attachments")) warn("attachments were not imported", 1, "left out");
  if (members.has("_conflicts")) warn("conflicting revisions were not imported", 1, "left out");
  return recordOf(line, id, jsonObject([...members].filter(([name]) => !RESERVED.test(name))));
}
