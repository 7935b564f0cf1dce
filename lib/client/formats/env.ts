/**
 * Reads `.env` files: NAME=value, with comments, an optional `export`, and quoted values that may span lines. Every value is a string and
 * `$NAME` is not expanded. Shells and dotenv libraries disagree about text after a closing quote, so that is rejected instead of guessed.
 */
import { LINE_END, linesOf } from "./lines.ts";
import { FormatError, RECORD_CHARS_MAX, recordOf, type Parsed, type Report, type Text } from "./records.ts";

const ASSIGNMENT = /^\s*(?:export\s+)?([\w.-]+)\s*=/;
const BLANK_OR_COMMENT = /^\s*(?:#|$)/;
const OPEN_PEM_BLOCK = /-----BEGIN [^-]+-----(?!.*-----END )/;

export function looksLikeEnv(sample: string): boolean {
  const first = sample.split(LINE_END).find((line) => !BLANK_OR_COMMENT.test(line));
  // Some spreadsheets start a CSV file with `sep=;`.
  return first !== undefined && ASSIGNMENT.test(first) && !/^sep=.$/.test(first);
}

/** A quoted value whose closing quote has not been seen yet. */
interface Quoted {
  readonly line: number;
  readonly name: string;
  readonly quote: string;
  text: string;
}

export async function* readEnv(text: Text, report: Report): AsyncGenerator<readonly Parsed[]> {
  let open: Quoted | undefined;

  const continueQuoted = (quoted: Quoted, part: string, line: number): Parsed[] => {
    const end = closingQuote(part, quoted.quote);
    quoted.text += end < 0 ? `${part}\n` : part.slice(0, end);
    if (quoted.text.length > RECORD_CHARS_MAX) throw unclosed(quoted);
    open = end < 0 ? quoted : undefined;
    return end < 0 ? [] : [finishQuoted(quoted, part.slice(end + 1), line, report)];
  };

  const readLine = (content: string, line: number): Parsed[] => {
    if (open !== undefined) return continueQuoted(open, content, line);
    if (BLANK_OR_COMMENT.test(content)) return [];
    const [start = "", name] = ASSIGNMENT.exec(content) ?? [];
    const value = content.slice(start.length);
    const quote = /^\s*(["'`])/.exec(value);
    if (name !== undefined && quote !== null)
      return continueQuoted({ line, name, quote: quote[1]!, text: "" }, value.slice(quote[0].length), line);
    const unquoted = value.split(/\s#/, 1)[0]!.trim();
    // The lines after it cannot be trusted: base64 that ends in = would become a key's name.
    if (OPEN_PEM_BLOCK.test(unquoted))
      throw new FormatError(`the PEM block on line ${line} spans lines; enclose it in quotes, directly after NAME=`);
    if (/\\u[\da-f]{4}/i.test(unquoted)) report.warn("\\u escapes were kept as text; --format=properties decodes them");
    return [name === undefined ? { line, why: "expected NAME=value" } : recordOf(line, name, JSON.stringify(unquoted))];
  };

  for await (const { from, lines } of linesOf(text)) yield lines.flatMap((content, i) => readLine(content, from + i));
  if (open !== undefined) throw unclosed(open);
}

/** A backslash escapes only inside double quotes. */
function closingQuote(text: string, quote: string): number {
  for (let at = 0; at < text.length; at++) {
    if (text[at] === quote) return at;
    if (text[at] === "\\" && quote === '"') at++;
  }
  return -1;
}

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t" };

function finishQuoted(quoted: Quoted, after: string, lastLine: number, { warn }: Report): Parsed {
  const { line, name, quote, text } = quoted;
  if (!BLANK_OR_COMMENT.test(after)) {
    // The quote that ended this value probably opens another one, so the lines in between cannot be trusted either.
    if (lastLine > line) throw unclosed(quoted, ` (the next ${quote} is on line ${lastLine}, and more text follows it)`);
    return { line, key: name, why: "text follows the closing quote; enclose the value in a kind of quote that it does not contain" };
  }
  const value = quote === '"' ? text.replace(/\\([nrt"\\$`])/g, (_, char: string) => ESCAPES[char] ?? char) : text;
  if (value !== text) warn("backslash escapes in double quotes were decoded; use single quotes to keep backslashes");
  return recordOf(line, name, JSON.stringify(value));
}

function unclosed({ line, name, quote, text }: Quoted, detail = ""): FormatError {
  const hint = quote === '"' && text.includes('\\"') ? '; \\" is an escaped quote, so put a value that ends in \\ in single quotes' : "";
  return new FormatError(`the ${quote} that opens the value of ${name} on line ${line} is not closed${detail}${hint}`);
}
