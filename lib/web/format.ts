/** Shortens and compares the texts that the page shows. */
import { keyText, visible } from "../client/doctor/wording.ts";

/** Truncates text for use inside a sentence. */
export function brief(text: string, charsMax = 28): string {
  const shown = visible(text.slice(0, charsMax + 1));
  return shown.length <= charsMax ? shown : `${shown.slice(0, charsMax)}…`;
}

/** A value on one line. Few fonts have the placeholders of line ends and tabs. */
export function oneLine(text: string): string {
  return visible(text.replace(/\r?\n[ \t]*/g, "↵").replaceAll("\t", " "));
}

/** The characters after the first difference that should be readable too. */
const DIFFERENCE_CHARS = 5;

/** Drops the start of the text if its first difference from the `others` would not fit into `charsMax`. Equal starts are cut alike. */
export function fromDifference(text: string, others: readonly string[], charsMax: number): string {
  const characters = Array.from(text);
  const differsAt = (other: string): number => {
    const theirs = Array.from(other);
    const at = characters.findIndex((character, i) => character !== theirs[i]);
    return at < 0 ? characters.length : at;
  };
  const rivals = others.filter((other) => other !== text);
  const first = Math.min(...rivals.map(differsAt));
  const kept = Math.max(1, charsMax - DIFFERENCE_CHARS - 1);
  const fits = [text, ...rivals].every((one) => one.length <= charsMax);
  return rivals.length === 0 || fits || first <= kept + 1 ? text : `…${characters.slice(first - kept).join("")}`;
}

/** A key for use inside a sentence. */
export function briefKey(stored: string, others?: readonly string[]): string {
  return keyText(stored, 32, others);
}

/** A node stores a bitmap as text if it is valid UTF-8. Real text has few control characters, such as the NULs of a PHP session. */
export function looksBinary(text: string): boolean {
  return text.replace(/[\u0000-\u0008\u000e-\u001f\u007f]+/g, "").length < 0.75 * text.length;
}

/** Compares keys in a node's order: by UTF-8 bytes, which is the same as by code points. */
export function compareKeys(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  // Inside a surrogate pair, compare the whole pair.
  if (at > 0 && /[\ud800-\udbff]/.test(a[at - 1]!)) at--;
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}

/** A search with a star is a Redis pattern. Any other is a part of a name, which may contain a pattern's special characters. */
export function patternOf(search: string): string | undefined {
  if (search === "") return undefined;
  return search.includes("*") ? search : `*${search.replace(/[?[\\]/g, "\\$&")}*`;
}
