/** Help pages: citty's usage text, wrapped to the terminal's width and followed by explanations and examples. */
import { stripVTControlCharacters } from "node:util";
import { renderUsage, type CommandDef } from "citty";
import { createPaint, wrap, type Output } from "./terminal.ts";

export type Example = readonly [commandLine: string, description: string];

/** 100 columns at most, because longer lines are hard to read. A terminal that does not know its size reports 0. */
export function widthOf(output: Output): number {
  return Math.max(40, Math.min(100, output.columns || 90));
}

export async function renderHelp(
  command: CommandDef,
  notes: readonly string[],
  examples: readonly Example[],
  output: Output,
): Promise<string> {
  const [paint, width] = [createPaint(output), widthOf(output)];
  // citty colours its output even in a pipe, prints empty defaults, and lists every command in the usage line.
  const usage = stripVTControlCharacters(await renderUsage(command))
    .replaceAll(" (Default: )", "")
    .replace(/^(USAGE \S+) \w+\|.*/m, "$1 <command> [OPTIONS]");
  const blocks = [...usage.trim().split("\n\n"), ...notes, "EXAMPLES"].map((block) => {
    if (/^[A-Z]+$/.test(block)) return [paint("bold", block)];
    const rows = Array.from(block.matchAll(/^ +(\S.*?) {4}(.*)$/gm), ([, name, text]) => [name!, text!.trim()] as const);
    return rows.length > 0 ? definitions(rows, width) : wrap(block.trim(), width);
  });
  const comment = (text: string): string[] => wrap(text, width - 4).map((line) => `  ${paint("gray", `# ${line}`)}`);
  blocks.push(examples.flatMap(([commandLine, description]) => [...comment(description), `  ${commandLine}`]));
  return `${blocks.map((lines) => lines.join("\n")).join("\n\n")}\n`;
}

/** A longer name gets a line of its own. */
const NAME_WIDTH_MAX = 30;

/** Two columns: a name and its wrapped description. */
export function definitions(rows: readonly (readonly [name: string, description: string])[], width: number): string[] {
  const nameWidth = Math.max(...rows.map(([name]) => (name.length > NAME_WIDTH_MAX ? 0 : name.length)));
  const indent = nameWidth + 4;
  return rows.flatMap(([name, description]) => {
    const lines = wrap(description, Math.max(30, width - indent));
    const [first = "", ...others] = name.length > NAME_WIDTH_MAX ? ["", ...lines] : lines;
    return [`  ${name.padEnd(nameWidth)}  ${first}`.trimEnd(), ...others.map((line) => " ".repeat(indent) + line)];
  });
}
