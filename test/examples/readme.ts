/** Runs the README's commands as a reader types them: each node in a terminal of its own, and each command once. */
import { readFileSync } from "node:fs";
import type { ExecutionContext } from "ava";
import { waitFor } from "../support/wait.ts";
import type { Clone, Terminal } from "./clone.ts";
import { plain } from "./compare.ts";
import { readFences } from "./lesson.ts";

export async function checkFirstExample(t: ExecutionContext, clone: Clone): Promise<void> {
  const [split, healed] = blocksIn("Write on both sides of a split", clone);
  await waitForLine(clone.open("npm start"), "nodes are up");
  await checkBlock(t, clone, split!);
  await clone.run(`sh examples/same-hash.sh ${clone.firstPort} ${clone.firstPort + 2}`);
  await checkBlock(t, clone, healed!);
}

/** `setup`: a shell command that runs first. The variables that it sets stay. */
export async function checkSession(t: ExecutionContext, clone: Clone, setup = ""): Promise<void> {
  const [starts, allUp, thirdDown, thirdBack] = blocksIn("Three nodes, five routes", clone);
  await clone.run(setup);
  const nodes = starts!.map((line) => clone.open(`exec ${line}`));
  for (const node of nodes) await waitForLine(node, "All peers are up");
  await checkBlock(t, clone, allUp!);
  await nodes[2]!.interrupt();
  await checkBlock(t, clone, thirdDown!);
  await waitForLine(clone.open(`exec ${starts![2]}`), "listens on");
  await clone.run(`sh examples/same-hash.sh ${clone.firstPort} ${clone.firstPort + 2}`);
  await checkBlock(t, clone, thirdBack!);
}

/** The code blocks of a section, with the ports of this run. */
function blocksIn(section: string, { firstPort }: Clone): string[][] {
  const text = readFileSync("README.md", "utf8").replace(/\b[89]00([0-3])\b/g, (_, node: string) => String(firstPort + Number(node) - 1));
  return readFences(text.split("\n"), section).map(({ lines }) => [...lines]);
}

async function checkBlock(t: ExecutionContext, clone: Clone, lines: readonly string[]): Promise<void> {
  for (const part of lines.join("\n").split(/\n(?=\$ )/)) {
    const [command = "", ...shown] = part.slice("$ ".length).split("\n");
    t.deepEqual((await clone.run(command)).map(plain), shown.map(plain), command);
  }
}

function waitForLine(terminal: Terminal, text: string): Promise<unknown> {
  return waitFor(`a line with ${text}`, () => terminal.lines.some((line) => line.includes(text)));
}
