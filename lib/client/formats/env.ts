/**
 * Files of variables, as `.env`: NAME=value, with comments, `export` before the name, and quotes within which a value may go on over several lines. Each value is a
 * string, as programs get it. Nothing is put in for `$NAME`: there is nobody here whose variables it could mean.
 */
import { FormProblem, type Found, type Text } from "./found.ts";
import { linesOf } from "./lines.ts";

const ASSIGNMENT = /^\s*(?:export\s+)?([\w.-]+)\s*=\s*([\s\S]*)$/;

/** Whether each line that says something is a variable, a comment, or goes on with the value of one. */
export function looksLikeEnv(lines: readonly string[]): boolean {
  const first = lines.find((line) => !/^\s*(?:#.*)?$/.test(line));
  // Some spreadsheets begin a table so.
  return first !== undefined && ASSIGNMENT.test(first) && !/^\ufeff?sep=.\r?$/.test(first);
}

interface Open {
  readonly line: number;
  readonly name: string;
  readonly quote: string;
  text: string;
}

const VALUE_CHARS_MAX = 16 * 1024 * 1024;

export async function* readEnv(text: Text): AsyncGenerator<readonly Found[]> {
  let open: Open | undefined;
  for await (const { from, lines } of linesOf(text)) {
    const found: Found[] = [];
    for (const [i, line] of lines.entries()) {
      if (open === undefined) {
        const next = readLine(from + i === 1 ? line.replace(/^\ufeff/, "") : line, from + i);
        if (next !== undefined && "quote" in next) open = next;
        else if (next !== undefined) found.push(next);
      } else open.text += `\n${line}`;
      const closed = open && closedAt(open);
      if (open !== undefined && closed !== undefined) {
        found.push({
          line: open.line,
          key: open.name,
          rest: `"value":${JSON.stringify(closed)}}`,
        });
        open = undefined;
      } else if (open !== undefined && open.text.length > VALUE_CHARS_MAX) throw unclosed(open);
    }
    yield found;
  }
  if (open !== undefined) throw unclosed(open);
}

function unclosed({ line, name, quote }: Open): FormProblem {
  return new FormProblem(`the quote ${quote} that ${name} begins with at line ${line} is not closed`);
}

function readLine(line: string, number: number): Found | Open | undefined {
  if (/^\s*(?:#.*)?$/.test(line)) return undefined;
  const [, name, value = ""] = ASSIGNMENT.exec(line) ?? [];
  if (name === undefined) return { line: number, why: "it is no variable: NAME=value" };
  const quote = /^["'`]/.exec(value)?.[0];
  if (quote !== undefined) return { line: number, name, quote, text: value };
  const bare = value.replace(/\s+#.*$/, "").trim();
  return { line: number, key: name, rest: `"value":${JSON.stringify(bare)}}` };
}

const ESCAPED: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", '"': '"', "\\": "\\", $: "$", "`": "`" };

/** What stands in the quotes; undefined while they are open. */
function closedAt({ text, quote }: Open): string | undefined {
  if (quote !== '"') {
    const end = text.indexOf(quote, 1);
    return end < 0 ? undefined : text.slice(1, end);
  }
  const inside = /^"((?:[^"\\]|\\[\s\S])*)"/.exec(text)?.[1];
  return inside?.replace(/\\([nrt"\\$`])/g, (_, char: string) => ESCAPED[char]!);
}
