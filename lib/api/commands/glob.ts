/** Redis glob patterns: `*`, `?`, `[a-c]`, `[^x]`, and `\` to escape a character. */

export interface Glob {
  /** Every match starts with this prefix. */
  readonly prefix: string;
  readonly matches: (text: string) => boolean;
}

type Part = "any" | ((character: string) => boolean);

/** Each star is tried at most once per character, so matching takes O(pattern length × text length). */
export function parseGlob(pattern: string): Glob {
  const parts = partsOf([...pattern]);
  const [prefix = ""] = /^[^*?[\\]*/.exec(pattern) ?? [];
  if (pattern === `${prefix}*`) return { prefix, matches: (text) => text.startsWith(prefix) };
  return { prefix, matches: (text) => matchesAll(parts, [...text]) };
}

function matchesAll(parts: readonly Part[], text: readonly string[]): boolean {
  let [part, at] = [0, 0];
  let star = -1;
  let starAt = 0;
  while (at < text.length) {
    const wanted = parts[part];
    if (wanted === "any") [star, starAt] = [part++, at];
    else if (wanted?.(text[at]!) === true) [part, at] = [part + 1, at + 1];
    else if (star >= 0) [part, at] = [star + 1, ++starAt];
    else return false;
  }
  while (parts[part] === "any") part++;
  return part === parts.length;
}

function partsOf(pattern: readonly string[]): Part[] {
  const parts: Part[] = [];
  for (let at = 0; at < pattern.length; at++) {
    const character = pattern[at]!;
    if (character === "*") {
      if (parts.at(-1) !== "any") parts.push("any");
    } else if (character === "?") parts.push(() => true);
    else if (character === "[") {
      let end = at + 1;
      while (end < pattern.length && pattern[end] !== "]") end += pattern[end] === "\\" ? 2 : 1;
      parts.push(classOf(pattern.slice(at + 1, end)));
      at = end;
    } else {
      const literal = character === "\\" && at + 1 < pattern.length ? pattern[++at]! : character;
      parts.push((other) => other === literal);
    }
  }
  return parts;
}

function classOf(inner: readonly string[]): (character: string) => boolean {
  const isNegated = inner[0] === "^";
  const ranges: (readonly [from: string, to: string])[] = [];
  for (let at = isNegated ? 1 : 0; at < inner.length; at++) {
    if (inner[at] === "\\" && at + 1 < inner.length) at++;
    const from = inner[at]!;
    const isRange = inner[at + 1] === "-" && at + 2 < inner.length;
    const to = isRange ? inner[(at += 2)]! : from;
    ranges.push(from <= to ? [from, to] : [to, from]);
  }
  return (character) => ranges.some(([from, to]) => from <= character && character <= to) !== isNegated;
}
