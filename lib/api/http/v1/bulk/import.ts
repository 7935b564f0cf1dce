/**
 * POST /v1/import: keys with all that they are to hold, a line each, as GET /v1/export writes them.
 *
 * Each line is stored or refused by itself, so that a file with a bad line is not lost for it, and the answer names the lines that were refused. What a key
 * holds already is not written again. A thousand lines share one wait for the disk, and other requests get their turn in between.
 */
import { isUtf8 } from "node:buffer";
import * as v from "valibot";
import { ConcordError, type ErrorCode } from "../../../../core/errors.ts";
import type { Kv, KvOperation, SeparateWrites } from "../../../../core/interface/kv.ts";
import { keyToBytes } from "../../../../core/data/layout.ts";
import { policyProblem } from "../../../../core/policy/policy.ts";
import { notUtf8, withoutMark } from "../../../../core/json/text.ts";
import { json, HttpError } from "../../exchange/answer.ts";
import { ApiError } from "../../exchange/problem.ts";
import { exportedLine, LINES_TYPE } from "./export.ts";
import { readLine, type WantedKey } from "./import-line.ts";
import { planKey } from "./import-plan.ts";
import { createOperation, type Operation, type OperationDeps } from "../operation.ts";
import * as schemas from "../schemas.ts";

/** A value of 8 MiB in base64, and room for its key. */
const BODY_BYTES_MAX = 16 * 1024 * 1024;

/** Some hundred milliseconds, in which others are served too. */
const LINES_MAX = 10_000;

/** Lines that share one wait for the disk. */
const STEP_LINES = 1_000;

/** Holds any valid key. A longer text could overflow the stack of the regular expression that finds it. */
const KEY_SEARCH_CHARS = 8 * 1024;

/** More names tell nobody more. */
const IGNORED_MAX = 20;

/** What is the line's own fault. Anything else ends the request: it may succeed later. */
const OF_LINE: ReadonlySet<ErrorCode> = new Set(["invalid", "malformed", "too-large"]);

const answer = v.object({
  new: v.pipe(v.number(), v.description("Keys that were not there.")),
  changed: v.pipe(v.number(), v.description("Keys that held something else.")),
  equal: v.pipe(v.number(), v.description("Keys that hold it already; nothing was written.")),
  kept: v.pipe(v.number(), v.description("With onlyNew: keys that hold something else, and go on holding it.")),
  refused: v.pipe(
    v.array(v.object({ line: v.pipe(v.number(), v.description("From 0.")), key: v.optional(v.string()), why: v.string() })),
    v.description("Lines that are not stored."),
  ),
  ignored: v.optional(v.pipe(v.array(v.string()), v.description("Names of members that say nothing here."))),
});

interface Tally {
  new: number;
  changed: number;
  equal: number;
  kept: number;
  readonly refused: { line: number; key?: string | undefined; why: string }[];
}

interface Taking {
  readonly kv: Kv & SeparateWrites;
  readonly tally: Tally;
  readonly dryRun: boolean;
  readonly onlyNew: boolean;
}

/** Lines that are stored together, each with its number. */
class Step {
  readonly keys: WantedKey[] = [];
  readonly lines: number[] = [];
  readonly #names = new Set<string>();

  /** False when it is full, or has the key: of two lines for one the second has to meet what the first has written. */
  take(wanted: WantedKey, line: number): boolean {
    if (this.keys.length === STEP_LINES || this.#names.has(wanted.key)) return false;
    this.#names.add(wanted.key);
    this.keys.push(wanted);
    this.lines.push(line);
    return true;
  }
}

export function createImport({ kv, policies, bodies }: OperationDeps): Operation {
  /** A write finds this out by itself. */
  const checkPolicy = ({ key, values }: WantedKey): WantedKey => {
    const policy = policies.of(keyToBytes(key));
    const problem = values.map((value) => policyProblem(policy, value)).find((one) => one !== undefined);
    if (problem !== undefined) throw new HttpError(400, problem);
    return { key, values };
  };

  return createOperation({
    summary: "Takes back what an export has written",
    description:
      `A line of JSON for each key, ${LINES_MAX} lines and 16 MiB at most. Each is stored or refused by itself, and all that the key held is replaced. Sent again after a lost ` +
      "answer, it writes only what is missing.",
    query: {
      dryRun: v.optional(schemas.flag("Writes nothing, and answers what it would find."), "false"),
      onlyNew: v.optional(schemas.flag("Leaves keys alone that are there."), "false"),
    },
    headers: {},
    body: { [LINES_TYPE]: exportedLine },
    answers: { 200: { description: "How many lines were what.", content: { "application/json": answer } } },
    problems: [400, 413, 503, 507],
    example: `curl localhost:8001/v1/import -d '{"key":"session/9","value":"abc","ttl":60}'`,
    async handle({ query, incoming }) {
      const lines = linesIn(withoutMark(await bodies.bytes(incoming, BODY_BYTES_MAX)));
      const tally: Tally = { new: 0, changed: 0, equal: 0, kept: 0, refused: [] };
      const ignored = new Set<string>();
      const onIgnored = (name: string): void => void (ignored.size < IGNORED_MAX && ignored.add(name.slice(0, 60)));
      const taking: Taking = { kv, tally, ...query };
      const options = { valueBytesMax: bodies.valueBytesMax, onIgnored };
      const read = (text: string): WantedKey => (query.dryRun ? checkPolicy(readLine(text, options)) : readLine(text, options));
      let step = new Step();
      for (let line = 0; line < lines.length; line++) {
        const text = lines[line]!;
        const wanted = text.trim() === "" ? undefined : readOr(tally, line, text, read);
        if (wanted === undefined || step.take(wanted, line)) continue;
        await takeStep(taking, step);
        step = new Step();
        step.take(wanted, line);
      }
      await takeStep(taking, step);
      tally.refused.sort((a, b) => a.line - b.line);
      return json(JSON.stringify({ ...tally, ignored: ignored.size === 0 ? undefined : [...ignored] }));
    },
  });
}

/** Throws ApiError. */
function linesIn(bytes: Uint8Array): string[] {
  if (!isUtf8(bytes)) throw new ApiError("invalid", notUtf8("the body", bytes), { field: "body" });
  const lines = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("utf8").split("\n");
  if (lines.length <= LINES_MAX + 1) return lines;
  throw new ApiError("too-large", `${lines.length} lines where ${LINES_MAX} are taken`, {
    field: "body",
    hint: "Send them in several requests.",
  });
}

/** Undefined for a line that is refused. */
function readOr(tally: Tally, line: number, text: string, read: (text: string) => WantedKey): WantedKey | undefined {
  try {
    return read(text);
  } catch (error) {
    if (!(error instanceof HttpError || error instanceof ApiError)) throw error;
    const [, quoted] = /^\s*\{\s*"key"\s*:\s*("(?:[^"\\]|\\.)*")/.exec(text.slice(0, KEY_SEARCH_CHARS)) ?? [];
    tally.refused.push({ line, key: keyIn(quoted), why: error.message });
    return undefined;
  }
}

function keyIn(quoted: string | undefined): string | undefined {
  try {
    return quoted === undefined ? undefined : (JSON.parse(quoted) as string);
  } catch {
    return undefined;
  }
}

/** Throws ConcordError when the node cannot take any of it now. */
async function takeStep({ kv, tally, dryRun, onlyNew }: Taking, { keys, lines }: Step): Promise<void> {
  const condition = onlyNew ? ({ kind: "absent" } as const) : undefined;
  const operations: KvOperation[] = [];
  const writing: { readonly at: number; readonly found: "new" | "changed"; readonly from: number }[] = [];
  for (let at = 0; at < keys.length; at++) {
    const { found, operations: own } = planKey(kv, keys[at]!, condition);
    if (found === "equal") tally.equal++;
    else if (found === "changed" && onlyNew) tally.kept++;
    else if (dryRun) tally[found]++;
    else {
      writing.push({ at, found, from: operations.length });
      for (const operation of own) operations.push(operation);
    }
  }
  if (operations.length === 0) return;
  const refusals = operations.length === writing.length ? await writeTogether(kv, operations) : await kv.writeEach(operations);
  for (const [i, { at, found, from }] of writing.entries()) {
    const refusal = refusals?.slice(from, writing[i + 1]?.from ?? operations.length).find((error) => error !== undefined);
    if (refusal === undefined) tally[found]++;
    else if (onlyNew && refusal.code === "condition-failed") tally.kept++;
    else tally.refused.push({ line: lines[at]!, key: keys[at]!.key, why: ofLine(refusal) });
  }
}

/** As one, which takes half of the time. When one of them is refused, none is stored, and each is tried by itself. */
async function writeTogether(
  kv: Kv & SeparateWrites,
  operations: readonly KvOperation[],
): Promise<readonly (ConcordError | undefined)[] | undefined> {
  try {
    await kv.write(operations);
    return undefined;
  } catch (error) {
    if (error instanceof ConcordError && (OF_LINE.has(error.code) || error.code === "condition-failed")) return kv.writeEach(operations);
    throw error;
  }
}

/** Throws what is not the fault of the line. */
function ofLine(error: ConcordError): string {
  if (!OF_LINE.has(error.code)) throw error;
  return error.message;
}
