/**
 * Sends records to POST /v1/import in batches, a few requests at a time.
 *
 * A failed request is retried, on the next node if there is one. That is safe because a node skips keys that already hold the value.
 * Counters are the exception: two nodes would each add the same difference.
 */
import type { Client } from "../../../lib/client/sdk/client.ts";
import { ClientError, type ClientErrorCode } from "../../../lib/client/sdk/error.ts";
import { isRecord, toImportLine, type ImportRecord, type Parsed, type Rejection } from "../../../lib/client/formats/records.ts";
import type { KeySet } from "../../../lib/client/formats/key-set.ts";
import { EXIT, Failure } from "../../cli/exit.ts";
import { partsOf } from "../../../lib/client/formats/collection-parts.ts";

export interface LoadOptions {
  readonly client: Client;
  /** The client can switch to another node. */
  readonly hasFailover: boolean;
  readonly dryRun: boolean;
  readonly onlyNew: boolean;
  /** Collects the keys, so that records with the same key are applied in order. Undefined if keys are known to be unique. */
  readonly keys: KeySet | undefined;
  /** Receives the reason while the loader waits for a node. */
  readonly onWait: (why: string) => void;
}

export interface Tally {
  new: number;
  changed: number;
  equal: number;
  /** With --only-new: keys that exist with another value. */
  kept: number;
  /** Records whose key appeared earlier. */
  repeated: number;
  refused: number;
  /** The first REJECTIONS_MAX, by line. */
  readonly rejections: Rejection[];
  /** Member names that the node does not know. */
  readonly ignored: Set<string>;
}

export interface Loader {
  /** Applies backpressure: resolves when the loader can accept more. */
  add(batch: readonly Parsed[]): Promise<void>;
  /** Resolves when every record is stored or refused. */
  end(): Promise<Tally>;
}

const LINES_MAX = 4_000;
const CHARS_MAX = 1024 * 1024;

/** The largest request that a node accepts. */
const LINE_BYTES_MAX = 16 * 1024 * 1024;

/** Lets the node write one request while the next is in transit. */
const REQUESTS_MAX = 3;

const REJECTIONS_MAX = 1_000;

/** Long enough for a node to restart. */
const RETRY_FOR_MS = 30_000;
const RETRY_DELAY_MS = 500;

interface ImportResponse extends Pick<Tally, "new" | "changed" | "equal" | "kept"> {
  readonly refused: readonly { readonly line: number; readonly key?: string; readonly why: string }[];
  readonly ignored?: readonly string[];
}

export function createLoader(options: LoadOptions): Loader {
  const { keys } = options;
  const tally: Tally = { new: 0, changed: 0, equal: 0, kept: 0, repeated: 0, refused: 0, rejections: [], ignored: new Set() };
  const inFlight = new Set<Promise<void>>();
  const query = `?dryRun=${options.dryRun}&onlyNew=${options.onlyNew}`;
  const post = createPost(options, `/v1/import${query}`, tally);
  let records: ImportRecord[] = [];
  let lines: string[] = [];
  let chars = 0;
  let hasRepeated = false;
  let failure: unknown;

  // Responses arrive in any order, so the list is sorted before it is cut.
  const trimRejections = (): void => void tally.rejections.sort((a, b) => a.line - b.line).splice(REJECTIONS_MAX);
  const refuse = (rejection: Rejection): void => {
    tally.refused++;
    if (tally.rejections.push(rejection) >= 2 * REJECTIONS_MAX) trimRejections();
  };

  const send = async (sent: readonly ImportRecord[], body: string): Promise<void> => {
    const response = await post(body);
    for (const name of ["new", "changed", "equal", "kept"] as const) tally[name] += response[name];
    for (const { line, key, why } of response.refused) refuse({ line: sent[line]?.line ?? 0, key: key ?? sent[line]?.key, why });
    for (const name of response.ignored ?? []) tally.ignored.add(name);
  };

  const flush = async (): Promise<void> => {
    if (records.length === 0) return;
    const [sent, body, mustBeOrdered] = [records, lines.join("\n"), hasRepeated];
    [records, lines, chars, hasRepeated] = [[], [], 0, false];
    if (mustBeOrdered) await Promise.all(inFlight);
    const request: Promise<void> = send(sent, body)
      .catch((error: unknown) => void (failure ??= error))
      .finally(() => inFlight.delete(request));
    inFlight.add(request);
    if (mustBeOrdered) await request;
    while (inFlight.size >= REQUESTS_MAX) await Promise.race(inFlight);
    if (failure !== undefined) throw failure; // eslint-disable-line @typescript-eslint/only-throw-error -- rethrown unchanged
  };

  const sendInParts = async (record: ImportRecord, parts: readonly string[]): Promise<void> => {
    await flush();
    await Promise.all(inFlight);
    const outcome = await postParts(post, parts, options);
    if (typeof outcome === "string") tally[outcome]++;
    else refuse({ line: record.line, key: record.key, why: outcome.why });
  };

  return {
    async add(batch) {
      for (const record of batch) {
        if (!isRecord(record)) {
          refuse(record);
          continue;
        }
        if (keys?.add(record.key) === false) {
          tally.repeated++;
          hasRepeated = true;
        }
        const line = toImportLine(record);
        if (line.length * 3 > LINE_BYTES_MAX && Buffer.byteLength(line) > LINE_BYTES_MAX) {
          await sendInParts(record, partsOf(record) ?? []);
          continue;
        }
        if (chars + line.length > CHARS_MAX) await flush();
        records.push(record);
        lines.push(line);
        chars += line.length;
        if (records.length >= LINES_MAX) await flush();
      }
    },
    async end() {
      await flush();
      await Promise.all(inFlight);
      if (failure !== undefined) throw failure; // eslint-disable-line @typescript-eslint/only-throw-error -- rethrown unchanged
      trimRejections();
      return tally;
    },
  };
}

/** The first part decides the outcome, as a whole record would. */
async function postParts(
  post: (body: string) => Promise<ImportResponse>,
  [first, ...others]: readonly string[],
  { dryRun, onlyNew }: LoadOptions,
): Promise<"new" | "changed" | "kept" | { readonly why: string }> {
  if (first === undefined) return { why: "the record is over 16 MiB, which is more than a node accepts" };
  const response = await post(first);
  if (response.refused[0] !== undefined) return response.refused[0];
  if (onlyNew && response.new === 0) return "kept";
  for (const part of dryRun ? [] : others) {
    const { refused, ignored } = await post(part);
    const why = ignored?.includes("continues") === true ? "the node is too old for it; upgrade it" : refused[0]?.why;
    if (why !== undefined) return { why: `only a part of the collection was imported: ${why}` };
  }
  return response.new > 0 ? "new" : "changed";
}

/** Errors that a restart or another node may cure. */
const TRANSIENT: ReadonlySet<ClientErrorCode> = new Set([
  "unreachable",
  "timeout",
  "overloaded",
  "stopping",
  "behind",
  "damaged",
  "unavailable",
]);

function createPost(
  { client, hasFailover, dryRun, onWait }: LoadOptions,
  path: string,
  tally: Tally,
): (body: string) => Promise<ImportResponse> {
  let hasAnswered = false;
  return async (body) => {
    let failingSinceMs: number | undefined;
    for (;;) {
      try {
        const { status, text } = await client.request("POST", path, body, { "content-type": "application/x-ndjson" });
        if (status !== 200) throw new Failure(EXIT.refused, `${client.node} does not support imports; upgrade it`);
        hasAnswered = true;
        return JSON.parse(text) as ImportResponse;
      } catch (error) {
        const cause = error instanceof Error ? error.cause : undefined;
        if (!(cause instanceof ClientError) || !TRANSIENT.has(cause.code)) throw error;
        // A mistyped address should fail at once. A node that received the request and then stopped was not mistyped.
        if (!hasAnswered && cause.code === "unreachable" && !(hasFailover && cause.mayBeStored)) throw error;
        failingSinceMs ??= performance.now();
        const mayDoubleCount = hasFailover && !dryRun && cause.mayBeStored && body.includes('"merge":"counter"');
        if (mayDoubleCount || performance.now() - failingSinceMs > RETRY_FOR_MS) throw resumeAdvice(cause, tally, mayDoubleCount);
        onWait(cause.message);
        await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
      }
    }
  };
}

function resumeAdvice({ message }: ClientError, { new: added, changed, equal }: Tally, mayDoubleCount: boolean): Failure {
  const done = (added + changed + equal).toLocaleString("en");
  const first = mayDoubleCount ? "first restart that node, because it may hold counter updates that the others lack; then " : "";
  return new Failure(EXIT.refused, `${message}; ${done} keys are imported. To resume, ${first}run the same command again`);
}
