/** The commands and programs in the code blocks of a page. */
import { readFences } from "./lesson.ts";

/** These pages of the guide use the deployed cluster. test/e2e/story runs all their examples. */
export const DEPLOYED_PAGES: readonly string[] = ["deploying", "from-redis", "retries", "restarting", "backups", "mistakes", "upgrading"];

export interface Example {
  /** The file's name without `.md`, or its path if it is not in examples/manual. */
  readonly page: string;
  /** `program`: JavaScript or TypeScript. `script`: a block for bash, which runs as a whole. `unknown`: no test can run its language. */
  readonly kind: "command" | "program" | "script" | "unknown";
  readonly text: string;
  /** Lines to type at the command's prompt. */
  readonly input: readonly string[];
  /** Lines that the command must print. */
  readonly shown: readonly string[];
}

/** These blocks are data or output. */
const NOT_CODE = /^(?:text|json|mermaid)$/;

export function examplesIn(page: string, markdown: string): Example[] {
  return readFences(markdown.split("\n"), undefined).flatMap(({ language, lines }): Example[] => {
    const example = { page, kind: "command", text: lines.join("\n"), input: [], shown: [] } as const;
    if (NOT_CODE.test(language)) return [];
    if (language === "sh") return commandsIn(example.text).map((text) => ({ ...example, text }));
    if (language === "bash") return [{ ...example, kind: "script" }];
    if (language !== "console") return [{ ...example, kind: /^[jt]s$/.test(language) ? "program" : "unknown" }];
    return example.text.split(/\n(?=\$ )/).map((part) => {
      const [first = "", ...rest] = (part.startsWith("$ ") ? part : `$ concord console --port=0 --memory\n${part}`).split("\n");
      const input = rest.filter((line) => line.startsWith("> ")).map((line) => line.slice(2));
      return { ...example, text: first.slice(2), input, shown: rest.filter((line) => !/^(?:> |…$)/.test(line)) };
    });
  });
}

/** A command ends at a line break that is outside quotes. */
function commandsIn(script: string): string[] {
  return Array.from(script.matchAll(/(?:\\[^]|"[^"]*"|'[^']*'|[^\n])+/g), ([text]) => text.trim()).filter((text) => text !== "");
}

/** In a line that a page shows, … stands for any text. */
export function fits(printed: string, shown: string): boolean {
  const parts = shown.split("…").map((part) => part.replace(/[^\w ]/g, "\\$&"));
  return new RegExp(`^${parts.join(".*")}$`).test(printed);
}
