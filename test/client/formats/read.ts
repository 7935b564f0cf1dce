/** Runs a file's bytes through detection and its reader, in chunks of chosen sizes. */
import { detectFile, type FileOptions } from "../../../lib/client/formats/formats.ts";
import { isRecord, toImportLine, type Report } from "../../../lib/client/formats/records.ts";

export interface ReadResult {
  readonly format: string;
  readonly description: string;
  readonly lines: readonly string[];
  /** As "LINE KEY: why". */
  readonly rejected: readonly string[];
  readonly warnings: readonly string[];
  readonly incomplete: string | undefined;
  readonly hasLeftOut: boolean;
}

/** `sizes` is used in a cycle. */
export async function* inChunks(bytes: Uint8Array, sizes: readonly number[]): AsyncGenerator<Uint8Array> {
  for (let at = 0, i = 0; at < bytes.length; i++) yield bytes.subarray(at, (at += sizes[i % sizes.length]!));
}

export async function read(file: string | Uint8Array, options: FileOptions = {}, sizes: readonly number[] = [65_536]): Promise<ReadResult> {
  const bytes = Buffer.from(file as string);
  const detected = await detectFile(() => inChunks(bytes, sizes), options);
  const [lines, rejected, warnings] = [[] as string[], [] as string[], new Set<string>()];
  let incomplete: string | undefined;
  let hasLeftOut = false;
  const warn: Report["warn"] = (message, _, loss) => {
    warnings.add(message);
    hasLeftOut ||= loss !== undefined;
  };
  for await (const batch of detected.read({ warn, incomplete: (reason) => (incomplete = reason) })) {
    for (const parsed of batch) {
      if (isRecord(parsed)) lines.push(toImportLine(parsed));
      else rejected.push(`${parsed.line}${parsed.key === undefined ? "" : ` ${parsed.key}`}: ${parsed.why}`);
    }
  }
  return { format: detected.format, description: detected.description, lines, rejected, warnings: [...warnings], incomplete, hasLeftOut };
}

export function pair(key: string, json: string): string {
  return `{"key":${JSON.stringify(key)},"value":${json}}`;
}
