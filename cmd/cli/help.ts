/** Help pages: citty's usage text, divided into groups, wrapped to the terminal's width and followed by explanations and examples. */
import { stripVTControlCharacters } from "node:util";
import { renderUsage, type CommandDef } from "citty";
import { createPaint, wrap, type Output } from "./terminal.ts";

export type Example = readonly [commandLine: string, description: string];

/** 100 columns at most, because longer lines are hard to read. A terminal that does not know its size reports 0. */
export function widthOf(output: Output): number {
  return Math.max(40, Math.min(100, output.columns || 90));
}

/** The flags or commands under each heading. Those in no group come first, so they should be the few that a beginner needs. */
export type HelpGroups<Name = string> = Readonly<Record<string, readonly Name[]>>;

interface HelpText {
  readonly notes: readonly string[];
  readonly examples: readonly Example[];
  readonly groups?: HelpGroups | undefined;
}

type Row = readonly [name: string, description: string];

/** A page with groups is longer than a screen, so it starts with this many of its examples. */
const FIRST_EXAMPLES = 2;

export async function renderHelp(command: CommandDef, { notes, examples, groups = {} }: HelpText, output: Output): Promise<string> {
  const paint = createPaint(output);
  const width = widthOf(output);
  // citty colours its output even in a pipe, prints empty defaults, and lists every command in the usage line.
  const usage = stripVTControlCharacters(await renderUsage(command))
    .replaceAll(" (Default: )", "")
    .replace(/^(USAGE \S+) \w+\|.*/m, "$1 <command> [OPTIONS]");
  const grouped = Object.values(groups).flat();
  const layOut = (block: string): string[] => {
    if (/^[A-Z ]+$/.test(block)) return [paint("bold", block)];
    const rows = rowsIn(block).filter((row) => !grouped.includes(nameOf(row)));
    return rows.length > 0 ? definitions(rows, width) : wrap(block.trim(), width);
  };
  const rowsOf = (name: string): Row[] => rowsIn(usage).filter((row) => nameOf(row) === name);
  const comment = (text: string): string[] => wrap(text, width - 4).map((line) => `  ${paint("gray", `# ${line}`)}`);
  const shown = examples.map(([commandLine, description]) => [...comment(description), `  ${commandLine}`]);
  const first = grouped.length > 0 ? [shown.splice(0, FIRST_EXAMPLES).flat()] : [];
  const [title = [], synopsis = [], ...lists] = usage.trim().split("\n\n").map(layOut);
  const sections = Object.entries(groups).flatMap(([heading, names]) => [
    layOut(heading.toUpperCase()),
    definitions(names.flatMap(rowsOf), width),
  ]);
  const blocks = [title, synopsis, ...first, ...lists, ...sections, ...[...notes, "EXAMPLES"].map(layOut), shown.flat()];
  return `${blocks.map((lines) => lines.join("\n")).join("\n\n")}\n`;
}

function rowsIn(usage: string): Row[] {
  return Array.from(usage.matchAll(/^ +(\S.*?) {4}(.*)$/gm), ([, name, text]) => [name!, text!.trim()]);
}

function nameOf([label]: Row): string {
  return label.replace(/^--(?:no-)?|=.*/g, "");
}

/** A longer name gets a line of its own. */
const NAME_WIDTH_MAX = 30;

/** Two columns: a name and its wrapped description. */
export function definitions(rows: readonly Row[], width: number): string[] {
  const nameWidth = Math.max(...rows.map(([name]) => (name.length > NAME_WIDTH_MAX ? 0 : name.length)));
  const indent = nameWidth + 4;
  return rows.flatMap(([name, description]) => {
    const lines = wrap(description, Math.max(30, width - indent));
    const [first = "", ...others] = name.length > NAME_WIDTH_MAX ? ["", ...lines] : lines;
    return [`  ${name.padEnd(nameWidth)}  ${first}`.trimEnd(), ...others.map((line) => " ".repeat(indent) + line)];
  });
}
