/** Decodes a small file that a person has saved, such as settings or tokens. */
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { ConcordError } from "../core/errors.ts";

/** `what` names the file. Throws `invalid`. */
export function textOfFile(bytes: Uint8Array, what: string): string {
  const encoding = getBOMEncoding(bytes) ?? "utf-8";
  const text = new TextDecoder(encoding).decode(bytes);
  // UTF-16 without a byte order mark is valid UTF-8 with a NUL beside each letter.
  const at = text.search(/[\ufffd\0]/);
  if (at < 0) return text;
  const line = text.slice(0, at).split("\n").length;
  throw new ConcordError("invalid", `line ${line} of ${what} is not valid ${encoding.toUpperCase()}; save the file as UTF-8`);
}
