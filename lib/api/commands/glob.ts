/** Redis glob patterns: `*`, `?`, `[a-c]`, `[^x]`, and `\` to escape a character. */
import { CommandError } from "./reply.ts";

export interface Glob {
  /** Every match starts with this prefix. */
  readonly prefix: string;
  /** Throws CommandError if the pattern is too costly for this text. */
  readonly matches: (text: string) => boolean;
}

type Part = "any" | ((character: string) => boolean);

/** Enough for the longest key, with every character escaped. */
const PATTERN_CHARS_MAX = 2_048;

/** A match may take this many comparisons for each character of the text and the pattern. Ordinary patterns take one or two. */
const STEPS_PER_CHARACTER = 16;

/** Throws CommandError. */
export function parseGlob(pattern: string): Glob {
  if (pattern.length > PATTERN_CHARS_MAX)
    throw new CommandError(`ERR a pattern is limited to ${PATTERN_CHARS_MAX} characters`, "name-length");
  const prefix = literalPrefixOf(pattern);
  if (pattern === `${prefix}*`) return { prefix, matches: (text) => text.startsWith(prefix) };
  const parts = partsOf([...pattern]);
  // Many patterns share their prefix, and their literal parts reject a text far sooner than the full match.
  const literals = /[[\\]/.test(pattern) ? [] : (pattern.slice(prefix.length).match(/[^*?]{1,32}/gu) ?? []).slice(0, 3);
  const mayMatch = (text: string): boolean => text.startsWith(prefix) && literals.every((literal) => text.includes(literal));
  return { prefix, matches: (text) => mayMatch(text) && matchesAll(parts, [...text]) };
}

export function literalPrefixOf(pattern: string): string {
  return /^[^*?[\\]*/.exec(pattern)![0];
}

/** Only the last star is tried again, so the time is not exponential. The limit on steps keeps it from being quadratic. */
function matchesAll(parts: readonly Part[], text: readonly string[]): boolean {
  let part = 0;
  let at = 0;
  let star = -1;
  let starAt = 0;
  for (let steps = STEPS_PER_CHARACTER * (text.length + parts.length); at < text.length; steps--) {
    if (steps === 0) throw new CommandError("ERR the pattern takes too long to match: shorten the part after a *", "name-length");
    const wanted = parts[part];
    if (wanted === "any") {
      star = part++;
      starAt = at;
    } else if (wanted?.(text[at]!) === true) {
      part++;
      at++;
    } else if (star >= 0) {
      part = star + 1;
      at = ++starAt;
    } else return false;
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
  const isInside = (character: string): boolean => ranges.some(([from, to]) => from <= character && character <= to);
  // A long class would multiply the cost of each step.
  const known = new Map<string, boolean>();
  return (character) => (known.get(character) ?? known.set(character, isInside(character)).get(character)) !== isNegated;
}
