/**
 * Slices JSON text without parsing it. JavaScript turns 1.0 into 1 and rounds large numbers, so code that prints a value or edits one part
 * of it must work on the original text. The client library and the page share this file, so it imports nothing.
 */

/** Splits valid JSON into its array elements, or into its `"name": value` properties. */
export function slicesOf(json: string): string[] {
  const slices: string[] = [];
  for (let at = json.search(/[[{]/) + 1; at < json.length; at++) {
    const end = endOfPart(json, at);
    const slice = json.slice(at, end).trim();
    if (slice !== "") slices.push(slice);
    if (json[end] !== ",") break;
    at = end;
  }
  return slices;
}

/**
 * Yields the elements of a streamed array, buffering only one at a time. Throws SyntaxError if the array is truncated, so that a partial
 * list is never mistaken for a complete one.
 */
export async function* elementsIn(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let text = "";
  let hasBegun = false;
  for await (const chunk of chunks) {
    text += decoder.decode(chunk, { stream: true });
    let at = 0;
    if (!hasBegun) {
      at = text.search(/\S/) + 1;
      if (at === 0) continue;
      if (text[at - 1] !== "[") throw new SyntaxError("the list is not an array");
      hasBegun = true;
    }
    for (let end = endOfPart(text, at); end < text.length; end = endOfPart(text, at)) {
      const element = text.slice(at, end).trim();
      if (element !== "") yield element;
      if (text[end] !== ",") return;
      at = end + 1;
    }
    text = text.slice(at);
  }
  throw new SyntaxError("the list is truncated");
}

/** Returns the name from a `"name": value` slice. */
export function nameIn(slice: string): string {
  return JSON.parse(slice.slice(0, endOfString(slice, 0))) as string;
}

/** The JSON text of each property's value, by name. Empty unless the text is an object. */
export function propertiesIn(json: string): Map<string, string> {
  const slices = json.trimStart().startsWith("{") ? slicesOf(json) : [];
  return new Map(slices.map((slice) => [nameIn(slice), slice.slice(slice.indexOf(":", endOfString(slice, 0)) + 1).trimStart()]));
}

const VALUE = '"value"';

/** Replaces the value of each "value" property with a string that contains its JSON text. Nested ones stay part of the outer text. */
export function valuesAsTexts(json: string): string {
  const colon = /\s*:/y;
  let result = "";
  let copied = 0;
  for (let at = json.indexOf('"'); at >= 0; at = json.indexOf('"', at)) {
    const end = endOfString(json, at);
    colon.lastIndex = end;
    const isName = end - at === VALUE.length && json.startsWith(VALUE, at) && colon.test(json);
    at = end;
    if (!isName) continue;
    const from = colon.lastIndex;
    at = endOfPart(json, from);
    result += json.slice(copied, from) + JSON.stringify(json.slice(from, at));
    copied = at;
  }
  return result + json.slice(copied);
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/** Returns the index of the comma or bracket that ends the element or property at `from`. */
function endOfPart(json: string, from: number): number {
  let depth = 0;
  for (let at = from; at < json.length; at++) {
    const char = json.charCodeAt(at);
    if (char === QUOTE) at = endOfString(json, at) - 1;
    else if (char === OPEN_ARRAY || char === OPEN_OBJECT) depth++;
    else if (char === CLOSE_ARRAY || char === CLOSE_OBJECT) {
      if (depth-- === 0) return at;
    } else if (char === COMMA && depth === 0) return at;
  }
  return json.length;
}

/** Returns the index after the closing quote of the string that starts at `from`. */
export function endOfString(json: string, from: number): number {
  for (let at = from + 1; ; at++) {
    at = json.indexOf('"', at);
    if (at < 0) return json.length;
    let backslashes = 0;
    while (json[at - 1 - backslashes] === "\\") backslashes++;
    if (backslashes % 2 === 0) return at + 1;
  }
}
