/** Keeps the JSON that an application has parsed and not changed exactly as it was written. */
import { ClientError } from "./error.ts";
import { propertiesIn, slicesOf } from "../../core/json/json-slices.ts";

export const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** JavaScript holds every number of up to 15 digits. */
const EXACT_CHARS_MAX = 15;

/**
 * Undoes what parsing has done to `before`, such as turning 1.0 into 1, and rounding 2^53 + 1. Unchanged properties and elements get their
 * old text back. So does a rounded number that has moved, or whose element has changed.
 */
export function withOriginalParts(before: string, after: string): string {
  if (reparsed(before) === before) return after;
  const longNumbers = byReparsed(
    before.match(STRING_OR_NUMBER)?.filter((token) => token[0] !== '"' && token.length > EXACT_CHARS_MAX) ?? [],
  );
  const restoreNumber = (token: string): string => {
    const [original = token, other] = longNumbers.get(token) ?? [];
    if (other === undefined) return original;
    throw new ClientError(
      "invalid",
      `JavaScript cannot tell ${original} from ${other} in this value; connect with json: "text" to change it`,
    );
  };
  const restore = (old: string | undefined, text: string): string => {
    if (old !== undefined && reparsed(old) === text) return old;
    if (old?.[0] === "{" && text[0] === "{") {
      const properties = propertiesIn(old);
      return `{${Array.from(propertiesIn(text), ([name, part]) => `${JSON.stringify(name)}:${restore(properties.get(name), part)}`).join(",")}}`;
    }
    if (old?.[0] !== "[" || text[0] !== "[") return text.replace(STRING_OR_NUMBER, restoreNumber);
    const elements = byReparsed(slicesOf(old));
    const restored = slicesOf(text).map((part) => {
      const [equal, other] = elements.get(part) ?? [];
      return restore(other === undefined ? equal : undefined, part);
    });
    return `[${restored.join(",")}]`;
  };
  return restore(before.trim(), after);
}

function reparsed(json: string): string {
  return JSON.stringify(JSON.parse(json));
}

/** Groups the texts that JavaScript cannot tell apart. */
function byReparsed(texts: readonly string[]): Map<string, Set<string>> {
  const groups = new Map<string, Set<string>>();
  for (const text of texts) groups.set(reparsed(text), (groups.get(reparsed(text)) ?? new Set<string>()).add(text));
  return groups;
}
