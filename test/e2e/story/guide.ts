/** The guide's own commands. Each is named by its page and by a piece of its text, and this file notes which ones have run. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { DEPLOYED_PAGES, examplesIn, fits, type Example } from "../../examples/blocks.ts";
import { ROOT } from "../../support/launch.ts";
import { waitFor } from "../../support/wait.ts";
import type { Host } from "./hosts.ts";

const textOf = (page: string): string => readFileSync(join(ROOT, `examples/manual/${page}.md`), "utf8");

const EXAMPLES = ["security", ...DEPLOYED_PAGES].flatMap((page) => examplesIn(page, textOf(page)));
const used = new Set<Example>();

/** The first example of the page that contains `piece`, in which a line break matches its end. */
export function exampleIn(page: string, piece: string): Example {
  const example = EXAMPLES.find((one) => one.page === page && `${one.text}\n`.includes(piece));
  if (example === undefined) throw new Error(`${page}.md has no example with ${piece}`);
  used.add(example);
  return example;
}

/** The same for code within a sentence. */
export function spanIn(page: string, piece: string): string {
  const spans =
    textOf(page)
      .replaceAll(/^```[^]*?^```/gm, "")
      .match(/`[^`]+`/g) ?? [];
  const span = spans.find((one) => one.includes(piece));
  if (span === undefined) throw new Error(`no sentence of ${page}.md has code with ${piece}`);
  return span.slice(1, -1);
}

/**
 * Runs an example, and resolves with its output. One whose output the page shows is repeated until it prints that, as a reader waits for
 * the cluster. With `name`, the example is for that machine instead of the one that it names.
 */
export async function follow(host: Host, page: string, piece: string, name?: string): Promise<string> {
  const adapt = (text: string): string => (name === undefined ? text : text.replaceAll(/\bn\d(?=\.example\.org)/g, name));
  const { text, shown } = exampleIn(page, piece);
  if (shown.length === 0) return host.run(adapt(text));
  const lines: string[] = [];
  const attempt = async (): Promise<string | false> => {
    const output = await host.run(adapt(text)).catch((error: Error) => error);
    lines.splice(0, Infinity, ...String(output).split("\n"));
    return typeof output === "string" && shown.every((line) => lines.some((one) => fits(one, adapt(line)))) && output;
  };
  return waitFor(`the output that ${page}.md shows`, attempt, { nodes: [{ name: adapt(text), port: 8001, lines }] });
}

export function examplesNotRun(): string[] {
  const left = EXAMPLES.filter((one) => DEPLOYED_PAGES.includes(one.page) && !used.has(one));
  return left.map(({ page, text }) => `${page}.md: ${text}`);
}
