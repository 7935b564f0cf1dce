/** Keeps the JSON that an application has parsed and not changed exactly as it was written. */
import { ClientError } from "./error.ts";
import { propertiesIn, slicesOf } from "../../core/json/json-slices.ts";

export const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** JavaScript holds every number of up to 15 digits. */
const EXACT_CHARS_MAX = 15;

/** The original spellings, by the text that each has after JavaScript has parsed and printed it. */
type Spellings = ReadonlyMap<string, ReadonlySet<string>>;

/**
 * Undoes what parsing has done to `before`. Unchanged properties and elements get their old text back. So does a rounded number that has
 * moved, or whose element has changed. For example, an application changes only `n`:
 *
 *     before  {"id":9007199254740993,"price":1.0,"n":1}
 *     after   {"id":9007199254740992,"price":1,"n":2}
 *     result  {"id":9007199254740993,"price":1.0,"n":2}
 */
export function withOriginalParts(before: string, after: string): string {
  if (reparsed(before) === before) return after;
  const tokens = before.match(STRING_OR_NUMBER) ?? [];
  const longNumbers = byReparsed(tokens.filter((token) => token[0] !== '"' && token.length > EXACT_CHARS_MAX));
  return restore(before.trim(), after, longNumbers);
}

/** `old`: the text that stood in the place of `text`, if any. */
function restore(old: string | undefined, text: string, longNumbers: Spellings): string {
  if (old !== undefined && reparsed(old) === text) return old;
  if (old?.[0] === "{" && text[0] === "{") return restoreObject(old, text, longNumbers);
  if (old?.[0] === "[" && text[0] === "[") return restoreArray(old, text, longNumbers);
  return text.replace(STRING_OR_NUMBER, (token) => restoreNumber(token, longNumbers));
}

/** Pairs the properties by name. */
function restoreObject(old: string, text: string, longNumbers: Spellings): string {
  const oldProperties = propertiesIn(old);
  const properties = Array.from(
    propertiesIn(text),
    ([name, part]) => `${JSON.stringify(name)}:${restore(oldProperties.get(name), part, longNumbers)}`,
  );
  return `{${properties.join(",")}}`;
}

/** Pairs the elements by value, because they may have moved. An element that equals several old spellings gets none of them. */
function restoreArray(old: string, text: string, longNumbers: Spellings): string {
  const oldElements = byReparsed(slicesOf(old));
  const elements = slicesOf(text).map((part) => {
    const [equal, other] = oldElements.get(part) ?? [];
    return restore(other === undefined ? equal : undefined, part, longNumbers);
  });
  return `[${elements.join(",")}]`;
}

function restoreNumber(token: string, longNumbers: Spellings): string {
  const [original = token, other] = longNumbers.get(token) ?? [];
  if (other === undefined) return original;
  throw new ClientError(
    "invalid",
    `JavaScript cannot tell ${original} from ${other} in this value; connect with json: "text" to change it`,
  );
}

function reparsed(json: string): string {
  return JSON.stringify(JSON.parse(json));
}

function byReparsed(texts: readonly string[]): Spellings {
  const groups = new Map<string, Set<string>>();
  for (const text of texts) groups.set(reparsed(text), (groups.get(reparsed(text)) ?? new Set<string>()).add(text));
  return groups;
}
