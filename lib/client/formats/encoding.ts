/**
 * Detects a file's text encoding and decodes it. UTF-8 and UTF-16 can be identified reliably. The only legacy code page that is guessed is
 * Windows-1252, and only when every non-ASCII byte in the whole file is plausible for it.
 */
import { Buffer } from "node:buffer";
import { FormatError, type Text } from "./records.ts";

/** Reads the file from its start on each call. */
export type Bytes = () => AsyncIterable<Uint8Array>;

const ADVICE = "name the encoding with --encoding=windows-1251 (or macintosh, shift_jis, gbk, …), or save the file as UTF-8";

/** Throws FormatError. */
export async function detectEncoding(bytes: Bytes): Promise<string> {
  const [first, second] = await firstBytes(bytes(), 2);
  if ((first === 0xff && second === 0xfe) || (second === 0 && first !== 0)) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0 && second !== undefined)) return "utf-16be";
  try {
    for await (const _ of decode(bytes(), "utf-8"));
    return "utf-8";
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    const verdict = await checkWestern(bytes());
    if (verdict === "western") return "windows-1252";
    throw verdict === "binary" ? new FormatError("the file is not text") : error;
  }
}

export async function firstBytes(bytes: AsyncIterable<Uint8Array>, count: number): Promise<Buffer> {
  let start = Buffer.alloc(0);
  for await (const chunk of bytes) {
    start = Buffer.concat([start, chunk.subarray(0, count - start.length)]);
    if (start.length === count) break;
  }
  return start;
}

/** Control bytes that text does not use. NUL padding, the DOS end-of-file mark and ESC do occur in text. */
const BINARY = /[\x01-\x08\x0e-\x19\x1c-\x1f]/;

const NOT_WESTERN = new RegExp(
  [
    // Whole words of high bytes belong to another alphabet.
    /[\xc0-\xff]{3}/,
    // Unassigned in Windows-1252.
    /[\x81\x8d\x8f\x90\x9d]/,
    // Punctuation in Windows-1252, but accented letters in DOS and Mac code pages. Closing punctuation may end a word.
    /[a-zA-Z][\x80\x82-\x84\x86-\x89\x8b\x91\x93\x95\x98\x9b\x9f]|[a-z][\x8a\x8c\x8e]|[a-zA-Z][\x85\x94\x96\x97\x99][a-zA-Z]/,
    // Valid UTF-8 means that the file is damaged or mixes encodings, except where it also reads as a letter before closing punctuation.
    /[\xc2-\xc5][\x80-\xbf]|[\xc6-\xdf](?![\x85\x92-\x94\x96\x97\x99\xa0\xab\xae\xbb])[\x80-\xbf]/,
    /[\xe0-\xf4](?!\xa0[\x80\x96\xab\xbb]|\x85[\x94\xa0\xbb])[\x80-\xbf]{2}/,
  ]
    .map(({ source }) => source)
    .join("|"),
);

async function checkWestern(bytes: AsyncIterable<Uint8Array>): Promise<"western" | "binary" | "other"> {
  let isWestern = true;
  let overlap = "";
  for await (const chunk of bytes) {
    const text = overlap + Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength).toString("latin1");
    if (BINARY.test(text)) return "binary";
    isWestern &&= !NOT_WESTERN.test(text);
    // The patterns are at most three bytes long.
    overlap = text.slice(-2);
  }
  return isWestern ? "western" : "other";
}

/** Turns a name that a user typed into TextDecoder's name. Throws FormatError. */
export function encodingNamed(name: string): string {
  const label = /^(?:ansi|latin-?1|western)$/i.test(name) ? "windows-1252" : name.replace(/^cp-?(\d+)$/i, "windows-$1");
  try {
    return new TextDecoder(label).encoding;
  } catch {
    throw new FormatError(`--encoding=${name} is unknown; try utf-8, utf-16le, windows-1251, macintosh, shift_jis or gbk`);
  }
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
