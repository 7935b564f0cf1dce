/** The shell commands of the pages, as a reader would copy them. */
import { readText } from "./tree.ts";

export function commandBlocksOf(page: string): string[] {
  return Array.from(readText(page).matchAll(/^ *```(sh|console)\b.*\n([^]*?)^ *```/gm), ([, language, text = ""]) => {
    const lines = text.split("\n").filter((line) => line !== "^C");
    return (language === "sh" ? lines : lines.flatMap((line) => /^\$ (.*)/.exec(line)?.[1] ?? [])).join("\n");
  });
}

/** What an interactive zsh takes for an argument, a pattern or a reference to its history. macOS starts that shell. */
export function hazardsIn(commands: string): string[] {
  const unquoted = commands.replaceAll(/\\[^]|'[^']*'|"(?:\\[^]|[^"\\])*"/g, (quoted) => (/^".*![^\s"=]/.test(quoted) ? "!x" : "q"));
  return unquoted.split("\n").filter((line) => /(?:^|\s)#|(?<!\$)[?*]|\[(?! )|(?<!\$)![^\s=]/.test(line));
}
