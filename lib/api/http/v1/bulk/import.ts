/**
 * POST /v1/import: writes keys from lines in the format of GET /v1/export.
 *
 * Each line is stored or rejected separately, and the response lists the rejected ones. Keys that already match are not written again.
 * Lines are committed a thousand at a time, and other requests run in between.
 */
import { isUtf8 } from "node:buffer";
import { setImmediate } from "node:timers/promises";
import * as v from "valibot";
import { ConcordError, type ErrorCode } from "../../../../core/errors.ts";
import { canBeWhole } from "../../../../core/interface/collections.ts";
import { checkCollectionWrite } from "../../../../core/interface/checks.ts";
import type { KeyOperation } from "../../../../core/interface/operation.ts";
import { withStored } from "../../../../core/routing/bulk-write.ts";
import type { Keyspace } from "../../../../core/routing/keyspace.ts";
import { keyToBytes } from "../../../../core/data/layout.ts";
import { COLLECTION_KEY_BYTES_MAX } from "../../../../core/data/reserved-keys.ts";
import type { Requester } from "../../../../core/interface/requester.ts";
import type { Policies, PolicyName } from "../../../../core/policy/names.ts";
import { policyError } from "../../../../core/policy/policy.ts";
import { notUtf8, withoutBom } from "../../../../core/json/text.ts";
import { HttpError } from "../../../../net/http/errors.ts";
import { json } from "../../io/response.ts";
import { exportedLine, LINES_TYPE } from "./export.ts";
import { readLine, type WantedKey } from "./import-line.ts";
import { isDamaged, LACKS_EARLIER_LINES, planKey, planLost, readKeys } from "./import-plan.ts";
import { createOperation, type Operation, type OperationDeps } from "../operation.ts";
import * as schemas from "../schemas.ts";

/** Fits an 8 MiB value in base64, with its key. */
const BODY_BYTES_MAX = 16 * 1024 * 1024;

/** A few hundred milliseconds of work. */
const LINES_MAX = 10_000;

/** Lines per commit. */
const BATCH_LINES = 1_000;

/** Holds any valid key. A longer text could overflow the stack of the regular expression that finds it. */
const KEY_SEARCH_CHARS = 8 * 1024;

/** Errors caused by the line itself. Any other error fails the request, which may succeed on a retry. */
const LINE_ERRORS: ReadonlySet<ErrorCode> = new Set(["invalid", "malformed", "too-large"]);

const STILL_DAMAGED =
  "the key is still damaged: drop its lost members with DELETE /v1/kv/<key>?lost, or delete the key and repeat this to get the older copy";

const responseSchema = v.object({
  new: v.pipe(v.number(), v.description("Keys that did not exist.")),
  changed: v.pipe(v.number(), v.description("Keys that held something else.")),
  equal: v.pipe(v.number(), v.description("Keys that already matched; nothing was written.")),
  kept: v.pipe(v.number(), v.description("With onlyNew: keys that hold something else and were left unchanged.")),
  refused: v.pipe(
    v.array(v.object({ line: v.pipe(v.number(), v.description("Counted from 0.")), key: v.optional(v.string()), why: v.string() })),
    v.description("Rejected lines."),
  ),
  lines: v.optional(v.pipe(v.record(v.string(), v.array(v.number())), v.description("With list: the new, changed and kept lines."))),
});

interface Tally {
  new: number;
  changed: number;
  equal: number;
  kept: number;
  readonly refused: { line: number; key?: string | undefined; why: string }[];
  readonly lines: Record<Outcome, number[]> | undefined;
}

type Outcome = "new" | "changed" | "kept";

function count(tally: Tally, outcome: Outcome, line: number): void {
  tally[outcome]++;
  tally.lines?.[outcome].push(line);
}

interface ImportState {
  readonly keyspace: Keyspace;
  readonly policies: Policies;
  readonly valueBytesMax: number;
  readonly tally: Tally;
  readonly dryRun: boolean;
  readonly onlyNew: boolean;
  readonly client: Requester;
  readonly onlyLost: boolean;
}

/** Lines that are stored together, each with its number. */
class LineBatch {
  readonly keys: WantedKey[] = [];
  readonly lines: number[] = [];
  readonly #names = new Set<string>();

  /** False if the batch is full or already has the key: a second line for a key must see what the first one wrote. */
  add(wanted: WantedKey, line: number): boolean {
    if (this.keys.length === BATCH_LINES || this.#names.has(wanted.key)) return false;
    this.#names.add(wanted.key);
    this.keys.push(wanted);
    this.lines.push(line);
    return true;
  }
}

export function createImport({ keyspace, policies, bodies }: OperationDeps): Operation {
  return createOperation({
    summary: "Imports keys from an export",
    description:
      `One line of JSON per key, at most ${LINES_MAX} lines and 16 MiB. Each line is stored or rejected separately, and replaces all values of its key. A retry after a lost ` +
      "response writes only what is missing.",
    query: {
      dryRun: v.optional(schemas.flag("Reports what would change, without writing."), "false"),
      onlyNew: v.optional(schemas.flag("Leaves existing keys unchanged. Of a damaged key, writes only what the disk has lost."), "false"),
      list: v.optional(schemas.flag("Also returns the numbers of the lines, by outcome."), "false"),
      onlyLost: v.optional(schemas.flag("With onlyNew: writes nothing else, also in a line that continues a collection."), "false"),
    },
    headers: {},
    body: { [LINES_TYPE]: exportedLine },
    responses: { 200: { description: "The number of lines with each outcome.", content: { "application/json": responseSchema } } },
    errorStatuses: [400, 413, 503, 504, 507],
    example: `curl localhost:8001/v1/import -d '{"key":"session/9","value":"abc","ttl":60}'`,
    async handle(c, { query }) {
      const lines = linesIn(withoutBom(await bodies.bytes(c, BODY_BYTES_MAX)));
      const listed = query.list ? { new: [], changed: [], kept: [] } : undefined;
      const tally: Tally = { new: 0, changed: 0, equal: 0, kept: 0, refused: [], lines: listed };
      const state: ImportState = { keyspace, policies, valueBytesMax: bodies.valueBytesMax, tally, client: c.env.client, ...query };
      const read = (text: string): WantedKey => readLine(text, bodies.valueBytesMax);
      let batch = new LineBatch();
      for (let line = 0; line < lines.length; line++) {
        const text = lines[line]!;
        const wanted = text.trim() === "" ? undefined : tryRead(tally, line, text, read);
        if (wanted === undefined || batch.add(wanted, line)) continue;
        await writeBatch(state, batch);
        // A batch that writes nothing does not wait for the disk, so others would get no turn.
        await setImmediate();
        batch = new LineBatch();
        batch.add(wanted, line);
      }
      await writeBatch(state, batch);
      tally.refused.sort((a, b) => a.line - b.line);
      return json(c, tally);
    },
  });
}

/** Throws HttpError. */
function linesIn(bytes: Uint8Array): string[] {
  if (!isUtf8(bytes)) throw new HttpError(400, notUtf8("the body", bytes), { field: "body" });
  const lines = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("utf8").split("\n");
  if (lines.length <= LINES_MAX + 1) return lines;
  throw new HttpError(413, `${lines.length} lines; the limit is ${LINES_MAX}`, {
    field: "body",
    hint: "Send them in several requests.",
  });
}

/** Records a rejected line in the tally and returns undefined for it. */
function tryRead(tally: Tally, line: number, text: string, read: (text: string) => WantedKey): WantedKey | undefined {
  try {
    return read(text);
  } catch (error) {
    if (!(error instanceof HttpError)) throw error;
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

/** A line that has something to write. */
interface LineWrite {
  readonly line: number;
  readonly wanted: WantedKey;
  readonly found: "new" | "changed";
  readonly operations: readonly KeyOperation[];
}

/** Throws ConcordError if the node cannot accept writes now. */
async function writeBatch(state: ImportState, batch: LineBatch): Promise<void> {
  const { tally, onlyNew } = state;
  try {
    const writes = await planBatch(state, batch);
    const errors = await writeLines(state, writes);
    for (const write of writes) if (!errors.has(write)) count(tally, write.found, write.line);
    for (const [{ line, wanted }, error] of errors) {
      if (error.code !== "condition-failed") tally.refused.push({ line, key: wanted.key, why: lineErrorMessage(error) });
      else if (onlyNew && !isContinuation(wanted)) count(tally, "kept", line);
      else tally.refused.push({ line, key: wanted.key, why: LACKS_EARLIER_LINES });
    }
  } catch (error) {
    const stored = state.dryRun ? 0 : tally.new + tally.changed;
    throw withStored(error, stored, `${stored} lines of this request are stored`);
  }
}

/** Counts the lines that need no write, and returns the others. */
async function planBatch(state: ImportState, { keys, lines }: LineBatch): Promise<LineWrite[]> {
  const { keyspace, policies, valueBytesMax, tally, dryRun, onlyNew } = state;
  const condition = onlyNew ? ({ kind: "absent" } as const) : undefined;
  const names = keys.map(({ key }) => key);
  const reader = await readKeys(keyspace, names);
  const writes: LineWrite[] = [];
  const refills: Parameters<typeof refill>[] = [];
  for (const [at, wanted] of keys.entries()) {
    const line = lines[at]!;
    const policy = policies.of(keyToBytes(wanted.key));
    const { found, operations, refusal } = planKey(reader, wanted, policy, condition);
    if (found === "equal") tally.equal++;
    else if (found === "changed" && onlyNew && isDamaged(reader, wanted.key)) refills.push([state, line, wanted, policy]);
    else if (state.onlyLost || (found === "changed" && onlyNew && !isContinuation(wanted))) count(tally, "kept", line);
    else {
      // A single write checks itself. Of several, none may be refused after the first is stored.
      const problem = dryRun || operations.length > 1 ? problemWith(wanted, operations, policy, valueBytesMax) : undefined;
      const why = problem ?? (dryRun ? undefined : refusal);
      if (why !== undefined) tally.refused.push({ line, key: wanted.key, why });
      else if (dryRun) count(tally, found, line);
      else writes.push({ line, wanted, found, operations });
    }
  }
  if (dryRun) for (const [, line] of refills) count(tally, "changed", line);
  else await Promise.all(refills.map((args) => refill(...args)));
  return writes;
}

/** Writes what the disk has lost of a key. A peer or a client may be faster, and then its value stays. */
async function refill(state: ImportState, line: number, wanted: WantedKey, policy: PolicyName): Promise<void> {
  const { keyspace, tally } = state;
  const { key } = wanted;
  let outcome: "kept" | "changed" = "kept";
  for (const operations of planLost(wanted, policy)) {
    try {
      for (const operation of operations) await keyspace.write([operation], { client: state.client });
      outcome = "changed";
    } catch (error) {
      if (!(error instanceof ConcordError) || ![...LINE_ERRORS, "damaged", "condition-failed"].includes(error.code)) throw error;
    }
  }
  if (isDamaged(await readKeys(keyspace, [key]), key)) tally.refused.push({ line, key, why: STILL_DAMAGED });
  else count(tally, outcome, line);
}

function isContinuation({ values }: WantedKey): boolean {
  return values[0]!.continues !== undefined;
}

/** Why the store would refuse one of the operations. */
function problemWith(wanted: WantedKey, operations: readonly KeyOperation[], policy: PolicyName, bytesMax: number): string | undefined {
  const first = operations[0]!;
  const problem = first.kind === "put" ? policyError(policy, { contentType: first.contentType ?? "", value: first.value }) : undefined;
  if (problem !== undefined) return problem;
  const collections = operations.flatMap((operation) => (operation.kind === "members" ? operation.collection : []));
  const isStoredWhole = policy === "agreed" || Buffer.byteLength(wanted.key) > COLLECTION_KEY_BYTES_MAX;
  const needsMembers = isContinuation(wanted) || collections.length > 1 || collections.some(({ type }) => !canBeWhole(type));
  if (isStoredWhole && needsMembers)
    return `an agreed key, or a key of over ${COLLECTION_KEY_BYTES_MAX} bytes, cannot hold a list, a sorted set, a stream or a collection of this size`;
  try {
    for (const collection of collections) checkCollectionWrite(collection, policy, bytesMax, 0);
    return undefined;
  } catch (error) {
    if (error instanceof ConcordError) return error.message;
    throw error;
  }
}

/** Writes the first operation of each line, and then the other operations of the lines for which that succeeded. */
async function writeLines(state: ImportState, writes: readonly LineWrite[]): Promise<Map<LineWrite, ConcordError>> {
  const writeEach = (operations: readonly KeyOperation[]) => state.keyspace.writeEach(operations, { client: state.client });
  const errors = new Map<LineWrite, ConcordError>();
  const record = (owners: readonly LineWrite[], results: readonly (ConcordError | undefined)[]): void => {
    // This error goes first, because the client must not repeat the request after it.
    const unknown = results.find((error) => error?.code === "unknown-outcome");
    if (unknown !== undefined) throw unknown;
    for (const [at, error] of results.entries()) if (error !== undefined && !errors.has(owners[at]!)) errors.set(owners[at]!, error);
  };
  if (writes.length === 0) return errors;
  const firsts = writes.map(({ operations }) => operations[0]!);
  record(writes, await writeEach(firsts));
  const unfinished = writes.filter((write) => write.operations.length > 1 && !errors.has(write));
  if (unfinished.length === 0) return errors;
  const owners = unfinished.flatMap((write) => write.operations.slice(1).map(() => write));
  record(owners, await writeEach(unfinished.flatMap(({ operations }) => operations.slice(1))));
  return errors;
}

/** Rethrows an error that the line did not cause. */
function lineErrorMessage(error: ConcordError): string {
  if (!LINE_ERRORS.has(error.code)) throw error;
  return error.message;
}
