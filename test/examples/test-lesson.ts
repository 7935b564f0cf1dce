/**
 * Tests a page with commands (lesson.ts): runs each command against real nodes and compares its output with the page. Each page has its own
 * test file, so that pages run in parallel. To update a page's output, run this and review the diff:
 *
 *   UPDATE_LESSONS=1 npx ava test/examples/full/01-three-nodes.test.ts
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import test, { type ExecutionContext } from "ava";
import { ROOT } from "../support/launch.ts";
import { needTool } from "../torture/tools.ts";
import { makeClone, type Clone } from "./clone.ts";
import { plain } from "./compare.ts";
import { parseLesson, replaceOutputs, type Step } from "./lesson.ts";
import { meteredIn } from "./meters.ts";
import { runSteps } from "./run.ts";
import { compared } from "../support/explained.ts";

const root = pathToFileURL(`${ROOT}/`);
const isUpdate = process.env.UPDATE_LESSONS === "1";

export interface PageOptions {
  /** Tests only the section with this heading. */
  readonly section?: string;
  /** Runs the commands through npm, as in a fresh clone. */
  readonly compiles?: boolean;
  /** The page may have a single command. */
  readonly isShort?: boolean;
}

/** `name`: the folder in examples/. */
export function testLesson(name: string, options: PageOptions = {}): void {
  testPage(`examples/${name}/README.md`, options);
}

export function testPage(path: string, options: PageOptions = {}): void {
  test(path, (t) => runPage(t, path, options));
}

async function runPage(t: ExecutionContext, path: string, { section, compiles = false, isShort = false }: PageOptions): Promise<void> {
  const text = readText(path);
  const steps = parseLesson(text, section);
  t.true(...compared(steps.length, ">", isShort ? 0 : 3));
  const metered = steps.flatMap(({ kind, lines }) => (kind === "commands" ? lines.filter(meteredIn) : []));
  t.deepEqual(metered, [], "these curl commands print a progress meter on a terminal: add -s");
  const repairs = steps.flatMap(({ expected }) => expected.filter((line) => /^last (repair|sent) +(?!none yet|nothing yet| )/.test(line)));
  t.deepEqual(repairs, [], "the direction of a repair is random, so these lines cannot be checked: remove them");
  t.notRegex(text, /^until /m, "this wait has no limit: use examples/wait.sh");
  t.notRegex(text, /rm -rf? data(?!\/\w)/, "a page may delete only a folder of its own");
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
  for (const name of pictures) comparePicture(t, path, name, clone.read(`data/lesson-${Number(/\d+/.exec(path)?.[0])}/${name}`));
}

/**
 * Checks that the lesson's commands still draw the picture that it shows, and that the text quotes the picture's figures. The figures of
 * this run are not compared: they depend on how many pings were sent. test/e2e/wire.test.ts checks the size of a repair.
 */
function comparePicture(t: ExecutionContext, path: string, name: string, drawn: string): void {
  const shown = new URL(path.replace(/[^/]*$/, name), root);
  if (isUpdate) writeFileSync(shown, drawn);
  const kept = existsSync(shown) ? readFileSync(shown, "utf8") : "";
  t.is(withoutFigures(drawn), withoutFigures(kept), `${path}: ${name} differs from what the lesson draws: update it with UPDATE_LESSONS=1`);
  const [figures, bytes] = [bytesIn(kept), bytesIn(drawn)];
  t.is(bytes.length, figures.length);
  for (const figure of figures) {
    if (figure < FIGURE_MAX)
      t.true(readText(path).includes(figure.toLocaleString("en")), `${path} does not mention the figure ${figure} from ${name}`);
  }
}

/** Larger figures in a picture are only for comparison, and the text need not quote them. */
const FIGURE_MAX = 100_000;

function withoutFigures(picture: string): string {
  return picture.replace(/\d[\d,.]*/g, "…");
}

function bytesIn(picture: string): number[] {
  return [...picture.matchAll(/([\d,]+) bytes<\/text>/g)].map(([, figure = ""]) => Number(figure.replaceAll(",", "")));
}

function compare(t: ExecutionContext, path: string, { kind, terminal, lines, expected, place }: Step, printed: readonly string[]): void {
  const what =
    kind === "excerpt" ? `terminal ${terminal} has not printed all of these lines` : `unexpected output from: ${lines.join("; ")}`;
  t.deepEqual(printed.map(plain), expected.map(plain), `${path}, line ${place.from}: ${what}`);
}

export async function cloneFor(t: ExecutionContext, { compiles }: { readonly compiles: boolean }): Promise<Clone> {
  needTool("curl");
  const clone = await makeClone({ compiles });
  t.teardown(() => clone.remove());
  return clone;
}

export function readText(path: string): string {
  return readFileSync(fileURLToPath(new URL(path, root)), "utf8");
}

/** For polling a command that only reads. It gives up on a node after 10 s, and a busy machine can stall one for longer. */
export function unlessStalled(error: unknown): undefined {
  if (!/no response within/.test((error as { readonly stderr?: string }).stderr ?? "")) throw error;
  return undefined;
}
