/**
 * Splits valid JSON (json.ts) into the texts of an object's members or an array's elements, one level deep. Requests that embed values and
 * merge policies use this, because parsing and printing would alter numbers: 1.0 becomes 1, and 2^53 + 1 is rounded.
 */
import { compareNumbers } from "../policy/decimal.ts";
import { canonicalJson, validateJson } from "./json.ts";
import { endOfString, slicesOf } from "./json-slices.ts";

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
    const nameEnd = endOfString(part, 0);
    return { name: canonicalJson(part.slice(0, nameEnd)), value: part.slice(part.indexOf(":", nameEnd) + 1).trim() };
  });
}

/** The same by decoded name. Validation guarantees that names are unique. */
export function membersOf(json: string): Map<string, string> | undefined {
  const properties = propertiesOf(json);
  return properties && new Map(properties.map(({ name, value }) => [JSON.parse(name) as string, value]));
}

function partsOf(json: string, bracket: "[" | "{"): string[] | undefined {
  return json.trimStart().startsWith(bracket) ? slicesOf(json) : undefined;
}
