/**
 * Values of other stores, of cells and of variables as a line of an import has them. Bytes stay what they are, to the last one: JSON is stored as JSON, so that
 * programs read it as such, other text as text, and anything else as bytes. What people have typed is read as `concord put` reads it.
 */
import { isUtf8 } from "node:buffer";
import { validateJson } from "../../core/json/json.ts";

const TEXT = "text/plain; charset=utf-8";
const BYTES = "application/octet-stream";

/** The rest of a line (found.ts) for what another store holds as bytes. */
export function restOfBytes(bytes: Buffer, ttl?: number): string {
  return `${memberOfBytes(bytes)}${ttl === undefined ? "" : `,"ttl":${ttl}`}}`;
}

function memberOfBytes(bytes: Buffer): string {
  if (!isUtf8(bytes) || bytes.includes(0)) return inBase64(bytes, BYTES);
  const text = bytes.toString("utf8");
  // The quotes of a string would not be shown where it is read.
  const checked = text.startsWith('"') ? undefined : validateJson(text);
  if (checked?.ok === true) return checked.text === text ? `"value":${text}` : inBase64(bytes, "application/json");
  return `"value":${JSON.stringify(text)},"contentType":"${TEXT}"`;
}

function inBase64(bytes: Buffer, contentType: string): string {
  return `"value":"${bytes.toString("base64")}","contentType":"${contentType}","encoding":"base64"`;
}

/** The JSON that a cell or a word is: 42 is a number, anything that is no JSON a string. */
export function jsonOfTyped(text: string): string {
  const checked = /^[\s\d"{[tfn-]/.test(text) ? validateJson(text) : undefined;
  return checked?.ok === true ? checked.text : JSON.stringify(text);
}

/** Spreadsheets save true as TRUE. */
export function withSmallBoolean(cell: string): string {
  return cell === "TRUE" || cell === "FALSE" ? cell.toLowerCase() : cell;
}

/** Undefined for what is no base64 in its usual form. */
export function bytesOfBase64(text: string): Buffer | undefined {
  const bytes = Buffer.from(text, "base64");
  return bytes.toString("base64") === text ? bytes : undefined;
}
