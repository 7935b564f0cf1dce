/**
 * Splits validated, minified JSON (json.ts) into the texts of an object's members or an array's elements, one level deep. Requests that
 * embed values use this, because parsing a value into JavaScript could change it.
 */
import { assert } from "../errors.ts";

const [quote, backslash, comma] = [0x22, 0x5c, 0x2c];

/** The members in order; undefined if the text is not an object. Validation guarantees that names are unique. */
export function membersOf(text: string): Map<string, string> | undefined {
  if (!text.startsWith("{")) return undefined;
  const members = new Map<string, string>();
  for (const part of partsOf(text)) {
    const nameEnd = stringEnd(part, 0);
    members.set(JSON.parse(part.slice(0, nameEnd)) as string, part.slice(nameEnd + 1));
  }
  return members;
}

/** Undefined if the text is not an array. */
export function elementsOf(text: string): string[] | undefined {
  return text.startsWith("[") ? partsOf(text) : undefined;
}

/** Splits the text inside the outer brackets at its top-level commas. */
function partsOf(text: string): string[] {
  const parts: string[] = [];
  let start = 1;
  let depth = 0;
  for (let at = 1; at < text.length - 1; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) at = stringEnd(text, at) - 1;
    else if (code === 0x7b || code === 0x5b) depth++;
    else if (code === 0x7d || code === 0x5d) depth--;
    else if (code === comma && depth === 0) {
      parts.push(text.slice(start, at));
      start = at + 1;
    }
  }
  if (text.length > 2) parts.push(text.slice(start, -1));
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
