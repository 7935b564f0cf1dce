/** JSON set out for reading: a line for each part that does not fit into one, and every number as it was written. Takes valid JSON. */

/** What is shorter stays on one line. */
const LINE_CHARS = 72;

const PARTS = /"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g;

export function setOut(json: string): string {
  const parts = json.match(PARTS) ?? [];
  let at = 0;
  const value = (indent: string, room: number): string => {
    const opening = parts[at++] ?? "";
    if (opening !== "{" && opening !== "[") return opening;
    const closing = opening === "{" ? "}" : "]";
    const items: string[] = [];
    const inner = `${indent}  `;
    while (at < parts.length && parts[at] !== closing) {
      const name = opening === "{" ? `${parts[at]}: ` : "";
      if (opening === "{") at += 2;
      items.push(name + value(inner, LINE_CHARS - inner.length - name.length));
      if (parts[at] === ",") at++;
    }
    at++;
    if (items.length === 0) return opening + closing;
    const line = opening === "{" ? `{ ${items.join(", ")} }` : `[${items.join(", ")}]`;
    if (line.length <= room && !line.includes("\n")) return line;
    return `${opening}\n${items.map((item) => inner + item).join(",\n")}\n${indent}${closing}`;
  };
  return value("", LINE_CHARS);
}

/** Why a text is no JSON, or undefined when it is. */
export function problemIn(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    if (text.trim() === "") return 'There is no value yet. An empty text is "".';
    if (/^[\p{L}][^"{}[\]]*$/u.test(text.trim()))
      return `This is no JSON. A text stands in quotes: ${JSON.stringify(text.trim().slice(0, 40))}`;
    return `This is no JSON: ${(error as Error).message.replace(/^JSON\.parse: /, "")}`;
  }
}
