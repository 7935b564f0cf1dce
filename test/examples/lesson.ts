/**
 * A lesson is a Markdown file whose commands can be run. These code blocks are recognised:
 *
 *   ```sh              commands, one per line, each run in its own shell
 *   ```sh terminal 1   a long-running command in that terminal; or ^C, which stops it
 *   ```text            the complete output of the commands above
 *   ```text terminal 1 lines that this terminal prints, in any order and with others between them
 *   ```ts data/x.ts    the contents to write to this file
 *
 * Commands without a text block below them must print nothing. All other blocks are ignored.
 */
export interface Step {
  readonly kind: "commands" | "start" | "stop" | "excerpt" | "file";
  /** The terminal's name, "" for commands, or the path of a file. */
  readonly terminal: string;
  readonly lines: readonly string[];
  /** The expected output. */
  readonly expected: readonly string[];
  /** The lines of the file that a new output replaces. */
  readonly place: Place;
}

interface Place {
  readonly from: number;
  /** Exclusive. */
  readonly to: number;
  readonly hasFence: boolean;
}

export interface Fence {
  readonly language: string;
  readonly terminal: string;
  /** The path, if the block is the contents of a file. */
  readonly file: string | undefined;
  readonly lines: readonly string[];
  readonly from: number;
  readonly to: number;
}

/** With `section`, parses only the text under that heading. */
export function parseLesson(text: string, section?: string): Step[] {
  const fences = readFences(text.split("\n"), section).filter(({ language, file }) => /^(sh|text)$/.test(language) || file !== undefined);
  const steps: Step[] = [];
  fences.forEach((fence, i) => {
    const { terminal, lines } = fence;
    const inside = { from: fence.from, to: fence.to, hasFence: true };
    if (fence.file !== undefined) return void steps.push({ kind: "file", terminal: fence.file, lines, expected: [], place: inside });
    if (fence.language === "text") {
      if (terminal !== "") steps.push({ kind: "excerpt", terminal, lines: [], expected: lines, place: inside });
      return;
    }
    if (terminal !== "") {
      steps.push({ kind: lines[0] === "^C" ? "stop" : "start", terminal, lines: joined(lines), expected: [], place: inside });
      return;
    }
    const next = fences[i + 1];
    const output = next?.language === "text" && next.terminal === "" ? next : undefined;
    const place = output ?? { from: fence.to + 1, to: fence.to + 1 };
    const expected = output?.lines ?? [];
    steps.push({ kind: "commands", terminal, lines: joined(lines), expected, place: { ...place, hasFence: output !== undefined } });
  });
  return steps;
}

/** Replaces the expected output of these steps in the text. */
export function replaceOutputs(text: string, outputs: ReadonlyMap<Step, readonly string[]>): string {
  const lines = text.split("\n");
  const byPlace = [...outputs].sort(([a], [b]) => b.place.from - a.place.from);
  for (const [{ place }, output] of byPlace) {
    const fenced = place.hasFence ? output : ["", "```text", ...output, "```"];
    lines.splice(place.from, place.to - place.from, ...fenced);
  }
  return lines.join("\n");
}

export function readFences(lines: readonly string[], section: string | undefined): Fence[] {
  const fences: Fence[] = [];
  let inSection = section === undefined;
  for (let i = 0; i < lines.length; i++) {
    const [, language, info = ""] = /^```(\w+) ?(.*)$/.exec(lines[i] ?? "") ?? [];
    if (language === undefined) {
      if (section !== undefined && /^## /.test(lines[i] ?? "")) inSection = lines[i] === `## ${section}`;
      continue;
    }
    const from = i + 1;
    const to = lines.indexOf("```", from);
    if (to < 0) throw new Error(`line ${from}: the code block is not closed`);
    i = to;
    if (!inSection) continue;
    const [terminal = "", file] = [/^terminal (\w+)$/.exec(info)?.[1], /^data\/[\w.-]+$/.exec(info)?.[0]];
    fences.push({ language, terminal, file, lines: lines.slice(from, to), from, to });
  }
  return fences;
}

/** Joins lines that end in a backslash. */
function joined(lines: readonly string[]): string[] {
  return lines
    .join("\n")
    .replaceAll("\\\n", " ")
    .split("\n")
    .filter((line) => line !== "");
}
