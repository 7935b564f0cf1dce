/**
 * A lesson, an application or another page with commands as a test: every command is run against real nodes, and what it prints is compared
 * with what the page says (lesson.ts). Each page has a test file of its own, because files run side by side. To write new outputs into a page, and
 * then read the difference:
 *
 *   UPDATE_LESSONS=1 npx ava test/examples/1-three-nodes.test.ts
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import test, { type ExecutionContext } from "ava";
import { ROOT } from "../support/launch.ts";
import { makeClone, type Clone } from "./clone.ts";
import { plain } from "./compare.ts";
import { parseLesson, replaceOutputs, type Step } from "./lesson.ts";
import { meteredIn } from "./meters.ts";
import { runSteps } from "./run.ts";

const root = pathToFileURL(`${ROOT}/`);
const isUpdate = process.env.UPDATE_LESSONS === "1";

/** A lesson takes ten seconds on a machine that does nothing else. */
const LESSON_MS_MAX = 120_000;

export interface PageOptions {
  /** Only this one of a longer text. */
  readonly section?: string;
  /** As it is for whoever has just cloned this repository. */
  readonly compiles?: boolean;
}

/** `name`: the folder below examples/. */
export function testLesson(name: string, options: PageOptions = {}): void {
  testPage(`examples/${name}/README.md`, options);
}

export function testPage(path: string, options: PageOptions = {}): void {
  test(path, (t) => runPage(t, path, options));
}

async function runPage(t: ExecutionContext, path: string, { section, compiles = false }: PageOptions): Promise<void> {
  const text = readText(path);
  const steps = parseLesson(text, section);
  t.true(steps.length > 3);
  const metered = steps.flatMap(({ kind, lines }) => (kind === "commands" ? lines.filter(meteredIn) : []));
  t.deepEqual(metered, [], "curl draws a progress meter there, on a terminal: add -s");
  const repairs = steps.flatMap(({ expected }) => expected.filter((line) => /^last (repair|sent) +(?!none yet|nothing yet| )/.test(line)));
  t.deepEqual(repairs, [], "which node repairs from which is chance, so that this line is not compared and grows old: leave it out");
  t.timeout(LESSON_MS_MAX);
  const outputs = new Map<Step, readonly string[]>();
  const clone = await cloneFor(t, { compiles });
  await runSteps(steps, {
    clone,
    onDifference({ step, printed }) {
      outputs.set(step, printed);
      return isUpdate;
    },
  });
  if (isUpdate) writeFileSync(new URL(path, root), replaceOutputs(text, outputs));
  else for (const [step, printed] of outputs) compare(t, path, step, printed);
  if (outputs.size > 0 && !isUpdate) return;
  const pictures = [...text.matchAll(/!\[[^\]]*\]\(([\w-]+\.svg)\)/g)].map(([, name = ""]) => name);
  for (const name of pictures) comparePicture(t, path, name, clone.read(`data/${name}`));
}

/**
 * Checks that the lesson's commands still draw the picture that it shows, and that the text quotes the picture's figures. The figures of
 * this run are not compared: they depend on how many pings were sent. test/e2e/wire.test.ts checks the size of a repair.
 */
function comparePicture(t: ExecutionContext, path: string, name: string, drawn: string): void {
  const shown = new URL(path.replace(/[^/]*$/, name), root);
  if (isUpdate) writeFileSync(shown, drawn);
  const kept = existsSync(shown) ? readFileSync(shown, "utf8") : "";
  t.is(withoutFigures(drawn), withoutFigures(kept), `${path}: ${name} is not what the lesson draws: UPDATE_LESSONS=1 writes it anew`);
  const [figures, bytes] = [bytesIn(kept), bytesIn(drawn)];
  t.is(bytes.length, figures.length);
  for (const figure of figures) {
    if (figure < FIGURE_MAX) t.true(readText(path).includes(figure.toLocaleString("en")), `${path} does not say the ${figure} of ${name}`);
  }
}

/** What a picture says beyond it is for comparison, and need not be in the text. */
const FIGURE_MAX = 100_000;

function withoutFigures(picture: string): string {
  return picture.replace(/\d[\d,.]*/g, "…");
}

function bytesIn(picture: string): number[] {
  return [...picture.matchAll(/([\d,]+) bytes<\/text>/g)].map(([, figure = ""]) => Number(figure.replaceAll(",", "")));
}

function compare(t: ExecutionContext, path: string, { kind, terminal, lines, expected, place }: Step, printed: readonly string[]): void {
  const what =
    kind === "excerpt" ? `terminal ${terminal} has not printed all of these lines` : `printed something else: ${lines.join("; ")}`;
  t.deepEqual(printed.map(plain), expected.map(plain), `${path}, line ${place.from}: ${what}`);
}

export async function cloneFor(t: ExecutionContext, { compiles }: { readonly compiles: boolean }): Promise<Clone> {
  const clone = await makeClone({ compiles });
  t.teardown(() => clone.remove());
  return clone;
}

export function readText(path: string): string {
  return readFileSync(fileURLToPath(new URL(path, root)), "utf8");
}
