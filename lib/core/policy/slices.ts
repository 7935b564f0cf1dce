/**
 * Splits JSON text into array elements or object properties without parsing them. A merge policy must move parts between values unchanged,
 * and parsing and printing would alter numbers (1.0 becomes 1, and 2^53 + 1 is rounded).
 */
import { canonicalJson, validateJson } from "../json/json.ts";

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

/** The elements of an array; undefined when the text, which must be valid JSON, is something else. */
export function elementsOf(json: string): string[] | undefined {
  const text = json.trim();
  return text.startsWith("[") ? split(text) : undefined;
}

/** The properties of an object, in their order; undefined when the text, which must be valid JSON, is something else. */
export function propertiesOf(json: string): Property[] | undefined {
  const text = json.trim();
  if (!text.startsWith("{")) return undefined;
  return split(text).map((property) => {
    const end = stringEnd(property, 0);
    return { name: canonicalJson(property.slice(0, end)), value: property.slice(property.indexOf(":", end) + 1).trim() };
  });
}

/** Splits at the commas of the outermost array or object. */
function split(text: string): string[] {
  const parts: string[] = [];
  let depth = 0;
  let from = 1;
  for (let at = 1; at < text.length - 1; at++) {
    const char = text[at];
    if (char === '"') at = stringEnd(text, at) - 1;
    else if (char === "{" || char === "[") depth++;
    else if (char === "}" || char === "]") depth--;
    else if (char === "," && depth === 0) {
      parts.push(text.slice(from, at).trim());
      from = at + 1;
    }
  }
  const last = text.slice(from, -1).trim();
  return last === "" ? parts : [...parts, last];
}

/** The offset after the string that begins at `start`. */
function stringEnd(text: string, start: number): number {
  let at = start + 1;
  while (text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
  return at + 1;
}
