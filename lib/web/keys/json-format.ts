/** Pretty-prints valid JSON without changing its numbers, and explains JSON syntax errors. */

/** An array or object that fits in this width stays on one line. */
const LINE_CHARS = 72;

const TOKEN = /"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g;

export function prettyPrint(json: string): string {
  const tokens = json.match(TOKEN) ?? [];
  let at = 0;
  const value = (indent: string, width: number): string => {
    const opening = tokens[at++] ?? "";
    if (opening !== "{" && opening !== "[") return opening;
    const closing = opening === "{" ? "}" : "]";
    const items: string[] = [];
    const inner = `${indent}  `;
    while (at < tokens.length && tokens[at] !== closing) {
      const name = opening === "{" ? `${tokens[at]}: ` : "";
      if (opening === "{") at += 2;
      items.push(name + value(inner, LINE_CHARS - inner.length - name.length));
      if (tokens[at] === ",") at++;
    }
    at++;
    if (items.length === 0) return opening + closing;
    const line = opening === "{" ? `{ ${items.join(", ")} }` : `[${items.join(", ")}]`;
    if (line.length <= width && !line.includes("\n")) return line;
    return `${opening}\n${items.map((item) => inner + item).join(",\n")}\n${indent}${closing}`;
  };
  return value("", LINE_CHARS);
}

export function minify(json: string): string {
  return (json.match(TOKEN) ?? []).join("");
}

/** Redis clients store JSON as plain text, so the media type does not tell. */
export function prettyIfJson(text: string): string {
  return /^\s*[[{]/.test(text) && jsonErrorIn(text) === undefined ? prettyPrint(text) : text;
}

/** Returns an error message, or undefined if the text is valid JSON. */
export function jsonErrorIn(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    if (text.trim() === "") return 'Enter a value. For an empty string, write "".';
    if (/^[\p{L}][^"{}[\]]*$/u.test(text.trim())) return `Invalid JSON. Put strings in quotes: ${JSON.stringify(text.trim().slice(0, 40))}`;
    return `Invalid JSON: ${(error as Error).message.replace(/^JSON\.parse: /, "")}`;
  }
}
