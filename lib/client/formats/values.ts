/** Converts raw values (bytes from another store, cells of a table) into the JSON of an import record without losing information. */
import { isUtf8 } from "node:buffer";
import { validateJson } from "../../core/json/json.ts";

const TEXT = "text/plain; charset=utf-8";
const BYTES = "application/octet-stream";

/**
 * The end of a record's JSON text, such as `"value":1}`. The caller puts the opening brace and the key before it, so a large value is never
 * parsed again. Keeps every byte: JSON is stored as JSON, other text as text, and the rest as binary.
 */
export function recordEndOf(bytes: Buffer): string {
  if (!isUtf8(bytes) || bytes.includes(0)) return base64RecordEnd(bytes, BYTES);
  const text = bytes.toString("utf8");
  // A JSON string would be shown without its quotes, so it is stored as text.
  const checked = text.startsWith('"') ? undefined : validateJson(text);
  if (checked?.ok === true) return checked.text === text ? `"value":${text}}` : base64RecordEnd(bytes, "application/json");
  return `"value":${JSON.stringify(text)},"contentType":"${TEXT}"}`;
}

function base64RecordEnd(bytes: Buffer, contentType: string): string {
  return `"value":"${bytes.toString("base64")}","contentType":"${contentType}","encoding":"base64"}`;
}

/** A cell is a number only if it prints back the same, so IDs, hashes and versions such as 1.10 stay strings. */
export function jsonOfCell(cell: string): string {
  if (cell === "true" || cell === "false" || cell === "null") return cell;
  if (/^-?\d/.test(cell) && String(Number(cell)) === cell) return cell;
  const checked = /^[[{]/.test(cell) ? validateJson(cell) : undefined;
  return checked?.ok === true ? checked.text : JSON.stringify(cell);
}

/** Undefined unless the value is canonical base64. */
export function bytesOfBase64(value: unknown): Buffer | undefined {
  if (typeof value !== "string") return undefined;
  const bytes = Buffer.from(value, "base64");
  return bytes.toString("base64") === value ? bytes : undefined;
}

/** The types of MongoDB's Extended JSON that hold an id as a string. */
const ID_TYPES = ["$oid", "$uuid", "$date", "$numberInt", "$numberLong", "$numberDouble", "$numberDecimal"];

/** The key that a string, a number or a MongoDB id stands for; undefined for other JSON. */
export function keyOfJson(json = ""): string | undefined {
  if (/^[\d-]/.test(json)) return json;
  const value = tryParse(json);
  if (typeof value === "string") return value;
  const [[type, inner] = [""], another] = Object.entries<unknown>({ ...(value as object) });
  if (another !== undefined) return undefined;
  if (type === "$binary") return uuidOf(inner ?? {});
  return ID_TYPES.includes(type) && typeof inner === "string" ? inner : undefined;
}

function uuidOf({ base64, subType }: { readonly base64?: unknown; readonly subType?: unknown }): string | undefined {
  const bytes = bytesOfBase64(base64);
  return subType === "04" && bytes?.length === 16 ? bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-") : undefined;
}

/** `members`: names with their values as JSON text. */
export function jsonObject(members: readonly (readonly [name: string, json: string])[]): string {
  return `{${members.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;
}

/** Undefined for invalid JSON. For inspecting only: it rounds large numbers. */
export function tryParse(json: string | undefined): unknown {
  try {
    return json === undefined ? undefined : JSON.parse(json);
  } catch {
    return undefined;
  }
}
