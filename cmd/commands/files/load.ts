/** Sends records to POST /v1/import in batches, a few requests at a time. */
import { isRecord, toImportLine, type ImportRecord, type Parsed, type Rejection } from "../../../lib/client/formats/records.ts";
import type { KeySet } from "../../../lib/client/formats/key-set.ts";
import { partsOf, type Parts } from "../../../lib/client/formats/collection-parts.ts";
import { splitDatabase } from "../../../lib/core/data/reserved-keys.ts";
import { loadParts, refusalOf } from "./load-parts.ts";
import { createRequests, type ImportMode, type ImportRequests, type RequestOptions } from "./requests.ts";

export interface LoadOptions extends RequestOptions, ImportMode {
  /** Collects the keys, so that records with the same key are applied in order. Undefined if keys are known to be unique. */
  readonly keys: KeySet | undefined;
  /** With `list`: gets the keys that differ from the node's. */
  readonly onKeys?: ((outcome: "new" | "changed" | "kept", keys: readonly string[]) => Promise<void>) | undefined;
  /** With `list`: gets each record that the node takes as equal, and resolves with whether it has changed the key after all. */
  readonly onEqual?: ((record: ImportRecord) => Promise<boolean>) | undefined;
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

const TOO_LARGE = "the record is over 16 MiB, which is more than a node accepts";

/** A stored key begins with the internal prefix of its database. */
function withDatabase(stored: string): Pick<Rejection, "key" | "database"> {
  const { database, key } = splitDatabase(stored);
  return database > 0 ? { key, database } : { key: stored };
}

export function createLoader(options: LoadOptions): Loader {
  const { keys } = options;
  const tally: Tally = { new: 0, changed: 0, equal: 0, kept: 0, repeated: 0, refused: 0, rejections: [] };
  const inFlight = new Set<Promise<void>>();
  const requests = createRequests(options, () => tally.new + tally.changed + tally.equal);
  let records: ImportRecord[] = [];
  let lines: string[] = [];
  let chars = 0;
  let hasRepeated = false;
  let failure: unknown;

  // Responses arrive in any order, so the list is sorted before it is cut.
  const trimRejections = (): void => {
    tally.rejections.sort((a, b) => a.line - b.line).splice(REJECTIONS_MAX);
  };
  const refuse = (rejection: Rejection): void => {
    tally.refused++;
    const shown = rejection.key === undefined ? rejection : { ...rejection, ...withDatabase(rejection.key) };
    if (tally.rejections.push(shown) >= 2 * REJECTIONS_MAX) trimRejections();
  };

  const send = async (sent: readonly ImportRecord[], body: string): Promise<void> => {
    const response = await recheckEqual(await requests.post(body, options), sent, options);
    for (const name of ["new", "changed", "equal", "kept"] as const) tally[name] += response[name];
    for (const { line, key, why } of response.refused) refuse({ line: sent[line]?.line ?? 0, key: key ?? sent[line]?.key, why });
    const keyAt = (line: number): string => sent[line]!.key;
    for (const name of ["new", "changed", "kept"] as const) await options.onKeys?.(name, response.lines?.[name].map(keyAt) ?? []);
  };

  const flush = async (): Promise<void> => {
    if (records.length === 0) return;
    const sent = records;
    const body = lines.join("\n");
    const mustBeOrdered = hasRepeated;
    records = [];
    lines = [];
    chars = 0;
    hasRepeated = false;
    if (mustBeOrdered) await Promise.all(inFlight);
    const request: Promise<void> = send(sent, body)
      .catch((error: unknown) => {
        failure ??= error;
      })
      .finally(() => inFlight.delete(request));
    inFlight.add(request);
    if (mustBeOrdered) await request;
    while (inFlight.size >= REQUESTS_MAX) await Promise.race(inFlight);
    if (failure !== undefined) throw failure; // eslint-disable-line @typescript-eslint/only-throw-error -- rethrown unchanged
  };

  const sendWhole = async (record: ImportRecord, whyTooLarge: string): Promise<void> => {
    const line = toImportLine(record);
    if (!fitsRequest(line)) return refuse({ line: record.line, key: record.key, why: whyTooLarge });
    if (chars + line.length > CHARS_MAX) await flush();
    records.push(record);
    lines.push(line);
    chars += line.length;
    if (records.length >= LINES_MAX) await flush();
  };

  const sendInParts = async (record: ImportRecord, parts: Parts): Promise<void> => {
    await flush();
    await Promise.all(inFlight);
    const refusal = parts.lines.every(fitsRequest) ? await refusalOf(requests, parts) : TOO_LARGE;
    // A key that is stored as one value, such as an agreed key, may still accept the whole record.
    if (refusal !== undefined) return sendWhole(record, refusal);
    const loaded = await loadParts(requests, record.key, parts, options);
    const outcome = loaded === "equal" && (await options.onEqual?.(record)) === true ? "changed" : loaded;
    if (typeof outcome !== "string") return refuse({ line: record.line, key: record.key, why: outcome.why });
    tally[outcome]++;
    if (outcome !== "equal") await options.onKeys?.(outcome, [record.key]);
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
        const parts = partsOf(record);
        await (parts === undefined ? sendWhole(record, TOO_LARGE) : sendInParts(record, parts));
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

type Imported = Awaited<ReturnType<ImportRequests["post"]>>;

async function recheckEqual(response: Imported, sent: readonly ImportRecord[], { onEqual }: LoadOptions): Promise<Imported> {
  const { lines, refused, equal, changed } = response;
  if (onEqual === undefined || lines === undefined) return response;
  const others = new Set([...lines.new, ...lines.changed, ...lines.kept, ...refused.map(({ line }) => line)]);
  const areChanged = await Promise.all(sent.map(async (record, line) => !others.has(line) && onEqual(record)));
  const more = [...sent.keys()].filter((line) => areChanged[line]);
  return {
    ...response,
    equal: equal - more.length,
    changed: changed + more.length,
    lines: { ...lines, changed: [...lines.changed, ...more] },
  };
}

function fitsRequest(line: string): boolean {
  return line.length * 3 <= LINE_BYTES_MAX || Buffer.byteLength(line) <= LINE_BYTES_MAX;
}
