/**
 * In which encoding a text is saved, by its first bytes, and the text itself. Spreadsheets and editors on Windows save UTF-16, and the code page of their country.
 * UTF-16 is certain. Of code pages only the western one is taken without a word from anybody, and only when its letters stand where letters stand.
 */
import { isUtf8 } from "node:buffer";
import { FormProblem, type Text } from "./found.ts";

/** Undefined when somebody has to say it. */
export function encodingOf(head: Uint8Array, isWhole: boolean): string | undefined {
  const [first, second, third] = head;
  if ((first === 0xff && second === 0xfe) || (second === 0 && first !== 0 && first !== undefined)) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0 && second !== undefined)) return "utf-16be";
  if (first === 0xef && second === 0xbb && third === 0xbf) return "utf-8";
  if (isUtf8(isWhole ? head : head.subarray(0, head.findLastIndex((byte) => byte < 0x80) + 1))) return "utf-8";
  return !isBinary(head) && looksWestern(head) ? "windows-1252" : undefined;
}

/**
 * Accented letters of western languages stand alone or in twos between others. Whole words of such bytes are of another alphabet, and those below 0xa0 between
 * letters are accented ones of DOS or of old Macs.
 */
function looksWestern(bytes: Uint8Array): boolean {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");
  return !/[\xc0-\xff]{3}|[a-zA-Z][\x80-\x89\x8b\x8d\x8f-\x91\x93-\x99\x9b\x9d\x9f]|[a-z][\x8a\x8c\x8e]|[\x81\x8d\x8f\x90\x9d]/.test(text);
}

/** Names that people give, as TextDecoder knows them. Throws FormProblem. */
export function encodingNamed(name: string): string {
  const known = /^(?:ansi|latin-?1|western)$/i.test(name) ? "windows-1252" : name.replace(/^cp-?(\d+)$/i, "windows-$1");
  try {
    return new TextDecoder(known).encoding;
  } catch {
    throw new FormProblem(
      `--encoding=${name} is not known here; there are utf-8, utf-16le, windows-1251, macintosh, shift_jis, gbk and others`,
    );
  }
}

/** What is to be done about a file of which `encodingOf` does not know the encoding. */
export function whyNoEncoding(head: Uint8Array): string {
  return isBinary(head) ? "it is no text" : WHICH_ENCODING;
}

/** Texts have few of the bytes below the space: zeros that fill a field, the end of a file of DOS, escapes. Hardly anything else goes without the others. */
function isBinary(head: Uint8Array): boolean {
  return head.some((byte) => (byte > 0 && byte < 0x09) || (byte > 0x0d && byte < 0x1a) || (byte > 0x1b && byte < 0x20));
}

const WHICH_ENCODING =
  "it is not UTF-8, and its letters may be of several encodings: name it with --encoding=windows-1251 (or macintosh, shift_jis, gbk, …), or save the file as UTF-8";

/** Throws FormProblem for bytes that are none of the encoding. */
export async function* decoded(bytes: AsyncIterable<Uint8Array>, encoding: string): Text {
  const decoder = new TextDecoder(encoding, { fatal: true });
  let line = 1;
  for await (const piece of bytes) {
    const text = decode(() => decoder.decode(piece, { stream: true }), piece, encoding, line);
    for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) line++;
    if (text !== "") yield text;
  }
  const last = decode(() => decoder.decode(), new Uint8Array(0), encoding, line);
  if (last !== "") yield last;
}

function decode(read: () => string, piece: Uint8Array, encoding: string, line: number): string {
  try {
    return read();
  } catch {
    const before = new TextDecoder(encoding).decode(piece).split("\ufffd", 1)[0]!;
    const at = line + before.split("\n").length - 1;
    throw new FormProblem(`line ${at} is not ${encoding.toUpperCase()}, as the lines before it; ${WHICH_ENCODING.replace(/^.*: /, "")}`);
  }
}
