/** Reads Java's `.properties` files. Unlike in `.env` files, quotes and `#` are part of a value, and backslashes always escape. */
import { linesOf } from "./lines.ts";
import { RECORD_CHARS_MAX, recordOf, recordTooLong, type Parsed, type Text } from "./records.ts";

const INDENT = /^[ \t\f]+/;
const SEPARATOR = /^[ \t\f]*[=:]?[ \t\f]*/;
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", f: "\f" };

export async function* readProperties(text: Text): AsyncGenerator<readonly Parsed[]> {
  /** A line that ended with a backslash. */
  let open: { readonly line: number; readonly text: string } | undefined;
  const readLine = (raw: string, number: number): Parsed[] => {
    const content = raw.replace(INDENT, "");
    if (open === undefined && /^(?:[#!]|$)/.test(content)) return [];
    const line = open?.line ?? number;
    const joined = (open?.text ?? "") + content;
    if (joined.length > RECORD_CHARS_MAX) throw recordTooLong(line);
    open = endsWithEscape(content) ? { line, text: joined.slice(0, -1) } : undefined;
    return open === undefined ? [parseProperty(joined, line)] : [];
  };
  for await (const { from, lines } of linesOf(text)) yield lines.flatMap((content, i) => readLine(content, from + i));
  if (open !== undefined) yield [parseProperty(open.text, open.line)];
}

function endsWithEscape(text: string): boolean {
  let backslashes = 0;
  while (text.at(-1 - backslashes) === "\\") backslashes++;
  return backslashes % 2 === 1;
}

function parseProperty(text: string, line: number): Parsed {
  let end = 0;
  while (end < text.length && !"=: \t\f".includes(text[end]!)) end += text[end] === "\\" ? 2 : 1;
  const key = unescaped(text.slice(0, end));
  const value = unescaped(text.slice(end).replace(SEPARATOR, ""));
  if (key !== undefined && value !== undefined) return recordOf(line, key, JSON.stringify(value));
  return { line, key, why: "\\u must be followed by four hex digits; write a backslash as \\\\" };
}

function unescaped(text: string): string | undefined {
  let isValid = true;
  const decoded = text.replace(/\\(u[\da-fA-F]{4}|.)/gs, (_, escape: string) => {
    if (escape === "u") isValid = false;
    return escape.length > 1 ? String.fromCharCode(Number.parseInt(escape.slice(1), 16)) : (ESCAPES[escape] ?? escape);
  });
  return isValid ? decoded : undefined;
}
