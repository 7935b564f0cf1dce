/** Decodes a file. A code page cannot be told from the bytes, so only a byte order mark or the user can name another encoding than UTF-8. */
import { Buffer } from "node:buffer";
// The decoder of Node.js misreads half of code page 949.
import { getBOMEncoding, TextDecoder } from "@exodus/bytes/encoding.js";
import { FormatError, type Text } from "./records.ts";

/** Reads the file from its start on each call. */
export type Bytes = () => AsyncIterable<Uint8Array>;

const ADVICE = 'name its encoding, such as --encoding=windows-1252 for Western Europe, or save it as UTF-8, which Excel calls "CSV UTF-8"';

/** What Windows calls the code pages that the Encoding Standard knows by other names. */
const CODE_PAGES: Readonly<Record<string, string>> = { 874: "windows-874", 932: "shift_jis", 936: "gbk", 949: "euc-kr", 950: "big5" };

/** `name`: the value of --encoding. Throws FormatError. */
export async function encodingOf(bytes: Bytes, name = "utf-8"): Promise<string> {
  try {
    name = new TextDecoder(CODE_PAGES[/^(?:cp|ms|windows)-?(\d+)$/i.exec(name)?.[1] ?? ""] ?? name).encoding;
  } catch {
    throw new FormatError(`--encoding=${name} is unknown; try windows-1252, windows-1251, utf-16le, macintosh, cp932, cp949 or gbk`);
  }
  return getBOMEncoding(await firstBytes(bytes(), 3)) ?? name;
}

export async function firstBytes(bytes: AsyncIterable<Uint8Array>, count: number): Promise<Buffer> {
  let start = Buffer.alloc(0);
  for await (const chunk of bytes) {
    start = Buffer.concat([start, chunk.subarray(0, count - start.length)]);
    if (start.length === count) break;
  }
  return start;
}

/** Drops a byte order mark. Throws FormatError at the first invalid byte. */
export async function* decode(bytes: AsyncIterable<Uint8Array>, encoding: string): Text {
  const decoder = new TextDecoder(encoding, { fatal: true });
  let line = 1;
  /** The end of the input so far, which may hold the start of a character. */
  let tail: Uint8Array = new Uint8Array(0);
  const next = (chunk?: Uint8Array): string => {
    try {
      return decoder.decode(chunk, { stream: chunk !== undefined });
    } catch {
      const at = line + (chunk === undefined ? 0 : linesBeforeError(tail, chunk, encoding));
      throw new FormatError(`line ${at} is not valid ${encoding.toUpperCase()}; ${ADVICE}`);
    }
  };
  for await (const chunk of bytes) {
    const text = next(chunk);
    tail = Buffer.concat([tail, chunk.subarray(-3)]).subarray(-3);
    for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) line++;
    if (text !== "") yield text;
  }
  const last = next();
  if (last !== "") yield last;
}

function linesBeforeError(tail: Uint8Array, chunk: Uint8Array, encoding: string): number {
  const lead = encoding === "utf-8" ? tail.findLastIndex((byte) => byte < 0x80 || byte >= 0xc0) : -1;
  const split = lead >= 0 && tail[lead]! >= 0xc0 ? tail.subarray(lead) : tail.subarray(0, 0);
  const text = new TextDecoder(encoding).decode(Buffer.concat([split, chunk]), { stream: true });
  return text.split("\ufffd", 1)[0]!.split("\n").length - 1;
}
