/** Runs the README's session as one script, as if it were pasted: no command is repeated, and nothing waits between two of them. */
import { readFileSync } from "node:fs";
import type { ExecutionContext } from "ava";
import type { Clone } from "./clone.ts";
import { plain } from "./compare.ts";
import { readFences } from "./lesson.ts";

/** `setup`: shell commands that run first. */
export async function checkSession(t: ExecutionContext, clone: Clone, setup = ""): Promise<void> {
  const script = sessionIn(clone);
  const shown = script
    .split("\n")
    .filter((line) => line.startsWith("#> "))
    .map((line) => line.slice(3));
  t.true(shown.length >= 5);
  t.deepEqual((await clone.run(`${setup}\n${script}`)).map(plain), shown.map(plain));
}

export function sessionIn({ firstPort }: Clone): string {
  const { lines } = readFences(readFileSync("README.md", "utf8").split("\n"), "Three nodes, five routes")[0]!;
  return lines.join("\n").replace(/\b900([123])\b/g, (_, node: string) => String(firstPort + Number(node) - 1));
}
