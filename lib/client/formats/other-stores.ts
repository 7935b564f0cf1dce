/**
 * What other stores write: `consul kv export` and its HTTP API, `etcdctl get -w json`, and the dumps of PouchDB and CouchDB. The first two have their values in
 * base64, and etcd its keys too.
 */
import { isUtf8 } from "node:buffer";
import { membersOf } from "../../core/json/json-parts.ts";
import { validateJson } from "../../core/json/json.ts";
import type { Found, ReadOptions, Text } from "./found.ts";
import { readParts } from "./pairs.ts";
import { bytesOfBase64, restOfBytes } from "./values.ts";

type Members = ReadonlyMap<string, string>;
type Note = ReadOptions["onNote"];

const IN_ARRAY: ReadonlySet<string> = new Set([""]);
const IN_KVS: ReadonlySet<string> = new Set(["", ".kvs"]);
const IN_DOCUMENTS: ReadonlySet<string> = new Set(["", ".docs", ".rows"]);

export function readConsul(text: Text, { onNote }: ReadOptions): AsyncIterable<readonly Found[]> {
  return readParts(text, IN_ARRAY, (part) => inObject(part, (members) => foundInConsul(members, part.line, onNote)));
}

function foundInConsul(members: Members, line: number, note: Note): Found {
  // Its HTTP API writes them with a capital.
  const of = (name: string): unknown => JSON.parse(members.get(name.toLowerCase()) ?? members.get(name) ?? "null");
  const key = of("Key");
  if (typeof key !== "string") return { line, why: "it has no key" };
  // Folders have null.
  const value = of("Value") ?? "";
  const bytes = typeof value === "string" ? bytesOfBase64(value) : undefined;
  if (bytes === undefined) return { line, key, why: "its value is not base64" };
  if (Number(of("Flags") ?? 0) !== 0) note("flags are left out");
  return { line, key, rest: restOfBytes(bytes) };
}

export function readEtcd(text: Text, { onNote }: ReadOptions): AsyncIterable<readonly Found[]> {
  let read = 0;
  return readParts(text, IN_KVS, (part) => {
    if (part.within === ".kvs") {
      read++;
      return inObject(part, (members) => foundInEtcd(members, part.line, onNote));
    }
    const lacking = part.name === "count" ? Number(part.text) - read : 0;
    if (lacking > 0) onNote("keys beyond the --limit of etcdctl are not in the file", lacking);
    return [];
  });
}

function foundInEtcd(members: Members, line: number, note: Note): Found {
  // What is empty is missing.
  const bytesOf = (name: string): Buffer | undefined => bytesOfBase64(String(JSON.parse(members.get(name) ?? '""')));
  const [name, value] = [bytesOf("key"), bytesOf("value")];
  if (name === undefined || value === undefined) return { line, why: "its key or value is not base64" };
  if (!isUtf8(name)) return { line, key: name.toString("latin1"), why: "its key is no text" };
  if (!/^"?0?"?$/.test(members.get("lease") ?? "")) note("keys had a lease, whose end is not in the file: they stay for good");
  return { line, key: name.toString("utf8"), rest: restOfBytes(value) };
}

/** Documents in an array, in the lists of a dump (`docs`), or in the rows of a view. */
export function readPouchDb(text: Text, { onNote }: ReadOptions): AsyncIterable<readonly Found[]> {
  return readParts(text, IN_DOCUMENTS, (part) =>
    part.name === undefined ? inObject(part, (members) => foundInRow(members, part.line, onNote)) : [],
  );
}

/** Documents that follow one another. */
export function readDocuments(text: Text, { onNote }: ReadOptions): AsyncIterable<readonly Found[]> {
  return readParts(text, new Set(), (part) => inObject(part, (members) => foundInDocument(members, part.line, onNote)));
}

function foundInRow(members: Members, line: number, note: Note): Found | undefined {
  const document = members.get("doc");
  if (document === undefined || members.has("_id")) return foundInDocument(members, line, note);
  const own = membersOf(document);
  // Of a deleted one a row has null.
  return own === undefined ? undefined : foundInDocument(own, line, note);
}

/** What begins with an underscore is CouchDB's own, and says nothing elsewhere. */
function foundInDocument(members: Members, line: number, note: Note): Found | undefined {
  const id: unknown = JSON.parse(members.get("_id") ?? "null");
  if (typeof id !== "string") return { line, why: "it is no document: it has no _id (a view is to be asked with include_docs=true)" };
  if (members.get("_deleted") === "true") return undefined;
  if (id.startsWith("_design/") || id.startsWith("_local/")) {
    note("design documents are left out");
    return undefined;
  }
  if (members.has("_attachments")) note("attachments are left out");
  const own = [...members].filter(([name]) => !name.startsWith("_")).map(([name, value]) => `${JSON.stringify(name)}:${value}`);
  return { line, key: id, rest: `"value":{${own.join(",")}}}` };
}

type Read = (members: Members) => Found | undefined;

function inObject({ text, line }: { readonly text: string; readonly line: number }, read: Read): readonly Found[] {
  const checked = validateJson(text);
  if (!checked.ok) return [{ line, why: checked.problem }];
  const members = membersOf(checked.text);
  const found = members === undefined ? { line, why: "it is no object" } : read(members);
  return found === undefined ? [] : [found];
}
