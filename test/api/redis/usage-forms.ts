/** Turns the usage line of a command into arguments, so that a test covers every command without a list of its own. */

/** What the placeholders of a usage line stand for. */
export interface Filling {
  readonly key: string;
  /** A value, a field or a member. */
  readonly word: string;
  /** A count, an offset or a limit. */
  readonly number: string;
  /** How often a part with `...` is given. */
  readonly repeats: number;
}

/** The line once for each subcommand, without options and then with one option at a time. */
export function formsOf(usage: string): string[] {
  const hasSubcommands = /^\[?[A-Z]+ (?!.*\] \[).*\||^CREATE /.test(usage);
  const lines = hasSubcommands ? usage.replace(/^\[(.*)\]$/, "$1").split(" | ") : [usage];
  return lines.flatMap((line) => {
    const flat = line
      // `key [key ...]` is one repeated part, and an option within an option is always given.
      .replace(/([a-z ]+) \[\1 \.\.\.\]/g, "($1)")
      .replace(/\[([\w ]+) (\[.*\])\]/, (_, outer: string, inner: string) => `[${outer} ${inner.replace(/[[\]]/g, "")}]`);
    const options = flat.match(/\[.*?\]/g) ?? [];
    const withOnly = (kept: string): string => flat.replace(/\[.*?\]/g, (one) => (one === kept ? one.slice(1, -1).split(" | ")[0]! : ""));
    return ["", ...options].map((kept) =>
      withOnly(kept)
        .replace(/ \| [A-Z]+/g, "")
        .replace(/(GET pattern(?= \.\.\. *$)|[A-Z]+ encoding [a-z ]+|\w+) \.\.\./, "($1)"),
    );
  });
}

/** Throws if the form has an unknown placeholder. */
export function argumentsOf(command: string, form: string, filling: Filling): string[] {
  const parts = form.match(/\(.*?\)|\S+/g) ?? [];
  return parts.flatMap((part, at) => {
    if (part === "count" && /^\((key|field)/.test(parts[at + 1] ?? "")) return String(filling.repeats);
    if (!part.startsWith("(")) return wordFor(command, part, filling);
    const words = part.slice(1, -1).split(" ");
    return Array.from({ length: filling.repeats }, () => words.map((word) => wordFor(command, word, filling))).flat();
  });
}

function wordFor(command: string, placeholder: string, { key, word, number }: Filling): string {
  if (/^[A-Z]+$|-/.test(placeholder)) return placeholder;
  if (["bit", "integer"].includes(placeholder)) return number;
  if (["key", "source"].includes(placeholder)) return key;
  if (["value", "field", "element", "member", "pivot", "message", "argument", "channel"].includes(placeholder)) return word;
  if (["name", "group", "consumer", "token", "section", "command", "event", "sha1"].includes(placeholder)) return word;
  if (placeholder === "count" && command.startsWith("EVAL")) return "0";
  if (["count", "offset", "limit", "length", "rank", "index", "increment", "decrement", "score", "weight"].includes(placeholder))
    return number;
  const ends = command.includes("LEX") ? ["-", "+"] : ["-inf", "+inf"];
  const fixed: Readonly<Record<string, string>> = {
    ...{ encoding: "i64", operation: "XOR", filter: "ID" },
    ...{ destination: "other", new: "other", pattern: command.startsWith("SORT") ? "#" : "*", type: "set", cursor: "0", database: "1" },
    ...{ id: command === "XADD" ? "*" : command === "XREAD" ? "0" : "1", first: "-", last: "+" },
    ...{ start: "0", stop: "-1", end: "-1", min: ends[0]!, max: ends[1]!, script: "return ARGV", flags: "", version: "3" },
    ...{
      seconds: command.startsWith("B") ? "0.001" : "100",
      milliseconds: command.startsWith("XREAD") ? "1" : "100000",
      microseconds: "100000",
      nodes: "0",
      local: "0",
    },
  };
  const found = fixed[placeholder];
  if (found === undefined) throw new Error(`${command} has the placeholder "${placeholder}": say here what it stands for`);
  return found;
}
