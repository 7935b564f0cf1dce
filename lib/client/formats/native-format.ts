/**
 * The format of `concord export`: a header line, the lines of GET /v1/export, and a trailer with the key count and a checksum.
 *
 * The checksum covers the lines as text, each ended by LF. A file therefore stays valid when an editor changes its line ends or encoding.
 */
import { createHash } from "node:crypto";
import { MAY_EXPIRE } from "./ageing.ts";
import { isBlank, linesOf } from "./lines.ts";
import { parseLine } from "./pairs.ts";
import { EXPORTED_CHARS_MAX, FormatError, type Parsed, type Report, type Text } from "./records.ts";
import { tryParse } from "./values.ts";

const HEADER = '{"concord":"export"';
const TRAILER = '{"concord":"end"';
const VERSION = 1;

export const UNCONFIRMED = "the exporting node had started empty, and had not heard from all its peers";

/** Writes the header and the trailer around a node's lines. */
export class NativeWriter {
  readonly #hash = createHash("sha256");
  #keys = 0;
  #mayExpire = false;

  get keys(): number {
    return this.#keys;
  }

  /** `prefix`: the export covers only keys that start with it. `database`: where the keys were, although their names do not say so. */
  begin(prefix: string, database = 0): string {
    const line = `${HEADER},"version":${VERSION},"prefix":${JSON.stringify(prefix)}${database === 0 ? "" : `,"database":${database}`}}\n`;
    this.#hash.update(line);
    return line;
  }

  /** `lines`: complete lines, with their line ends. */
  add(lines: Uint8Array, keys: number): void {
    this.#hash.update(lines);
    this.#keys += keys;
    this.#mayExpire ||= MAY_EXPIRE.test(Buffer.from(lines).toString("latin1"));
  }

  /** `lost`: how many keys the node could not export. */
  end(lost = 0, isUnconfirmed = false): string {
    const gaps = { ...(lost > 0 && { lost }), ...(isUnconfirmed && { unconfirmed: true }) };
    // The end, so that no key expires early. Only with TTLs, so that equal data otherwise gives equal files.
    const ended = this.#mayExpire ? new Date().toISOString() : undefined;
    return `${JSON.stringify({ concord: "end", keys: this.#keys, ...gaps, ended, sha256: this.#hash.digest("hex") })}\n`;
  }
}

/** What an export covers; undefined if the line is not an export's header. Throws FormatError. */
export function readHeader(line: string): { readonly prefix: string; readonly exportedFrom?: number } | undefined {
  if (!line.startsWith(HEADER)) return undefined;
  const { version, prefix, database } = parseObject(line);
  if (version === VERSION && typeof prefix === "string") return { prefix, ...(typeof database === "number" && { exportedFrom: database }) };
  if (version === undefined) throw new FormatError("the first line of the export is damaged");
  throw new FormatError(`the export has format version ${JSON.stringify(version)}; import it with a newer Concord`);
}

export function reformattedExport(isArray: boolean): FormatError {
  return new FormatError(
    "the file is an export that another program has reformatted, so its checksum cannot be verified; import the original, or only the keys, " +
      `whose TTLs then start anew: jq -c '${isArray ? ".[] | " : ""}select(has("key"))' FILE | concord import -`,
  );
}

/** Throws FormatError if the file was truncated or edited. */
export async function* readNative(text: Text, { incomplete, onExportTime }: Report): AsyncGenerator<readonly Parsed[]> {
  const hash = createHash("sha256");
  let hashedLines = 0;
  let lastLine = 0;
  let trailer: string | undefined;
  for await (const { from, lines } of linesOf(text, EXPORTED_CHARS_MAX)) {
    const batch: Parsed[] = [];
    let hashed = "";
    for (const [i, line] of lines.entries()) {
      lastLine = from + i;
      if (isBlank(line)) continue;
      if (trailer !== undefined) throw new FormatError(`line ${lastLine} follows the end of the export; import joined files separately`);
      if (line.startsWith(TRAILER)) trailer = line;
      else {
        hashed += `${line}\n`;
        if (hashedLines++ > 0) batch.push(parseLine(line, lastLine));
      }
    }
    hash.update(hashed);
    yield batch;
  }
  const { keys, lost, unconfirmed, ended, sha256 } = parseObject(trailer);
  if (sha256 === undefined) throw new FormatError(`the file is truncated: it ends on line ${lastLine}, without the export's last line`);
  const advice = "if you edited it on purpose, delete its first and last lines";
  if (keys !== hashedLines - 1)
    throw new FormatError(`the file has ${hashedLines - 1} keys, but its last line says ${String(keys)}; ${advice}`);
  if (sha256 !== hash.digest("hex")) throw new FormatError(`the file's checksum does not match its content; ${advice}`);
  if (typeof lost === "number") incomplete(`the exporting node had lost ${lost} of its keys`);
  if (typeof ended === "string" && Date.parse(ended) > 0) onExportTime?.(Date.parse(ended));
  if (unconfirmed === true) incomplete(UNCONFIRMED);
}

function parseObject(line: string | undefined): Readonly<Record<string, unknown>> {
  return (tryParse(line) ?? {}) as Record<string, unknown>;
}
