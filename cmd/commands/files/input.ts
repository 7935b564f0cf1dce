/** The input of an import. A file is parsed to its end before it is handed out, so a damaged file changes nothing in the store. */
import { aged } from "../../../lib/client/formats/ageing.ts";
import { detectFile, type DetectedFile, type FileOptions } from "../../../lib/client/formats/formats.ts";
import { splitPair } from "../../../lib/client/formats/pair-json.ts";
import { FormatError, isRecord, toImportLine, type Parsed, type Report } from "../../../lib/client/formats/records.ts";
import type { Terminal } from "../../cli/command.ts";
import { EXIT, Failure } from "../../cli/exit.ts";
import { openSource } from "./source.ts";

export interface Input extends Pick<DetectedFile, "exportedFrom"> {
  /** The database that the input stands for even if it has no keys; 0 by default. */
  readonly database?: number | undefined;
  /** It is our own export, and holds counters or collections, whose originals an absent member may still bring. */
  readonly mayCountTwice?: boolean;
  readonly format: string;
  readonly description: string;
  /** The input covers only keys that start with it. */
  readonly prefix: string;
  /** For the progress line. */
  readonly records: number;
  read(report: Report): AsyncIterable<readonly Parsed[]>;
  close(): Promise<void> | void;
}

const SILENT: Report = { warn: () => undefined, incomplete: () => undefined };

function isTyped(parsed: Parsed): boolean {
  const pair = isRecord(parsed) && /"(?:merge|collection)":/.test(parsed.fields) ? splitPair(toImportLine(parsed)) : undefined;
  return pair !== undefined && (pair.has("merge") || pair.has("collection"));
}

/** Throws Failure. */
export async function openFileInput(
  file: string | undefined,
  terminal: Terminal,
  options: FileOptions,
  onChecked: (records: number) => void,
): Promise<Input> {
  const { name, bytes, close } = await openSource(file, terminal);
  const explain = (error: unknown): unknown =>
    error instanceof FormatError ? new Failure(EXIT.usage, `${name}: ${error.message}`, { cause: error }) : error;
  try {
    const detected = await detectFile(bytes, options);
    let records = 0;
    let exportedMs = Infinity;
    const checking: Report = { ...SILENT, onExportTime: (atMs) => (exportedMs = atMs) };
    let mayCountTwice = false;
    for await (const batch of detected.read(checking)) {
      mayCountTwice ||= detected.format === "concord" && batch.some(isTyped);
      onChecked((records += batch.length));
    }
    return {
      ...detected,
      records,
      mayCountTwice,
      close,
      async *read(report) {
        try {
          for await (const batch of detected.read(report)) {
            const ageMs = Date.now() - exportedMs;
            const left = batch.flatMap((parsed) => aged(parsed, ageMs) ?? []);
            if (left.length < batch.length) report.warn("keys that have expired since the export were skipped", batch.length - left.length);
            yield left;
          }
        } catch (error) {
          throw explain(error);
        }
      },
    };
  } catch (error) {
    await close();
    throw explain(error);
  }
}
