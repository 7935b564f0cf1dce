/** The patterns of KEYS and SCAN. The keys with one prefix are stored in two ranges: the text keys, and the spellings of the binary ones. */
import { isUtf8 } from "node:buffer";
import { BINARY_KEYS, escapeBytes } from "../../core/data/binary-keys.ts";
import { bytesOfName } from "../../core/data/reserved-keys.ts";
import { literalPrefixOf, parseGlob, type Glob } from "./glob.ts";

export interface KeyPattern {
  /** The name of every match starts with exactly one of these. If there are two, the second is that of the binary keys. */
  readonly prefixes: readonly string[];
  /** Takes a key's name without its database prefix. */
  matches(name: string): boolean;
}

/** The spelling of a longer prefix could exceed the longest key. */
const SPELLED_BYTES_MAX = 250;

/** A text pattern matches a text key by characters. Everything else is matched by bytes. Throws CommandError. */
export function parseKeyPattern(pattern: Buffer): KeyPattern {
  const bytes = pattern.toString("latin1");
  const asText = isUtf8(pattern) ? parseGlob(pattern.toString("utf8")) : undefined;
  let asBytes: Glob | undefined = asText === undefined ? parseGlob(bytes) : undefined;
  return {
    prefixes: prefixesOf(literalPrefixOf(bytes)),
    matches: (name) =>
      asText === undefined || name.startsWith(BINARY_KEYS)
        ? (asBytes ??= parseGlob(bytes)).matches(bytesOfName(name))
        : asText.matches(name),
  };
}

function prefixesOf(bytes: string): string[] {
  const binary = BINARY_KEYS + escapeBytes(bytes.slice(0, SPELLED_BYTES_MAX));
  const text = textPrefixOf(bytes);
  if (text === undefined || text.startsWith(BINARY_KEYS)) return [binary];
  return BINARY_KEYS.startsWith(text) ? [text] : [text, binary];
}

/** The complete characters; undefined if no UTF-8 text starts with these bytes. */
function textPrefixOf(bytes: string): string | undefined {
  try {
    return new TextDecoder("utf8", { fatal: true, ignoreBOM: true }).decode(Buffer.from(bytes, "latin1"), { stream: true });
  } catch {
    return undefined;
  }
}
