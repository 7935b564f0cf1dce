/**
 * Splits valid JSON (json.ts) into the texts of an object's members or an array's elements, one level deep. Requests that embed values and
 * merge policies use this, because parsing and printing would alter numbers: 1.0 becomes 1, and 2^53 + 1 is rounded.
 */
import { assert } from "../errors.ts";
import { compareNumbers } from "../policy/decimal.ts";
import { canonicalJson, validateJson } from "./json.ts";

const quote = 0x22;
const backslash = 0x5c;
const comma = 0x2c;

export interface Property {
  /** Canonical JSON text of the name, quotes included: equal for equal names. */
  readonly name: string;
  readonly value: string;
}

/** A canonical text for comparing parts: it ignores white space, escapes and the order of properties. */
export function canonicalPart(json: string): string {
  const checked = /\s/.test(json) ? validateJson(json) : undefined;
  return canonicalJson(checked?.ok === true ? checked.text : json);
}

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** The canonical text, with each number as JavaScript prints it, unless that would round it. */
export function comparablePart(json: string): string {
  const canonical = canonicalPart(json);
  if (!/\d[.eE]/.test(canonical)) return canonical;
  return canonical.replace(STRING_OR_NUMBER, (token) => {
    const number = Number(token);
    return Number.isFinite(number) && compareNumbers(String(number), token) === 0 ? String(number) : token;
  });
}

/** Whether a client has sent a part back as it read it. Parsing turns `100.0` into `100`, so that is no change, while the reverse is one. */
export function isSentBack(written: string, read: string): boolean {
  if (written === read) return true;
  const canonical = canonicalPart(written);
  return canonical === canonicalPart(read) || canonical === comparablePart(read);
}

/** Undefined if the text is not an array. */
export function elementsOf(json: string): string[] | undefined {
  return partsOf(json, "[");
}

/** In order; undefined if the text is not an object. */
export function propertiesOf(json: string): Property[] | undefined {
  return partsOf(json, "{")?.map((part) => {
    const nameEnd = stringEnd(part, 0);
    return { name: canonicalJson(part.slice(0, nameEnd)), value: part.slice(part.indexOf(":", nameEnd) + 1).trim() };
  });
}

/** The same by decoded name. Validation guarantees that names are unique. */
export function membersOf(json: string): Map<string, string> | undefined {
  const properties = propertiesOf(json);
  return properties && new Map(properties.map(({ name, value }) => [JSON.parse(name) as string, value]));
}

/** Splits the text inside the outer brackets at its top-level commas. */
function partsOf(json: string, bracket: "[" | "{"): string[] | undefined {
  const text = json.trim();
  if (!text.startsWith(bracket)) return undefined;
  const parts: string[] = [];
  let start = 1;
  let depth = 0;
  for (let at = 1; at < text.length - 1; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) at = stringEnd(text, at) - 1;
    else if (code === 0x7b || code === 0x5b) depth++;
    else if (code === 0x7d || code === 0x5d) depth--;
    else if (code === comma && depth === 0) {
      parts.push(text.slice(start, at).trim());
      start = at + 1;
    }
  }
  const last = text.slice(start, -1).trim();
  if (last !== "") parts.push(last);
  return parts;
}

/** The offset after the string that begins here. */
function stringEnd(text: string, open: number): number {
  for (let at = open + 1; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === backslash) at++;
    else if (code === quote) return at + 1;
  }
  assert(false, "only validated JSON may be split");
}
