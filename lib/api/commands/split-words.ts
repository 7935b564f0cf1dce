/** Splits a typed command line into words, with the quoting rules of redis-cli. Used for inline commands and by the console. */

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };

/** Not \s, which also matches 0xa0. That byte occurs inside UTF-8 characters. */
const SPACE = /[ \t\r\n\v\f]/;
const WORD = /(?:"((?:[^"\\]|\\[^])*)"|'((?:[^'\\]|\\[^])*)'|([^ \t\r\n\v\f"']+))(?=[ \t\r\n\v\f]|$)/y;

/** Double quotes allow escapes such as \n and \x41. `line` has one character per byte. Returns undefined if a quote is not closed. */
export function splitWords(line: string): Buffer[] | undefined {
  const words: Buffer[] = [];
  for (let at = 0; ; at = WORD.lastIndex) {
    while (at < line.length && SPACE.test(line[at]!)) at++;
    if (at === line.length) return words;
    WORD.lastIndex = at;
    const found = WORD.exec(line);
    if (found === null) return undefined;
    const [, double, single, plain] = found;
    const text =
      double?.replace(/\\(?:x([0-9a-fA-F]{2})|([^]))/g, (_, hex: string | undefined, one: string) =>
        hex === undefined ? (ESCAPES[one] ?? one) : String.fromCharCode(parseInt(hex, 16)),
      ) ?? single?.replace(/\\'/g, "'");
    words.push(Buffer.from(text ?? plain!, "latin1"));
  }
}
