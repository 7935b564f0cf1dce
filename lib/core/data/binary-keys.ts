/**
 * The text spelling of a key that is not UTF-8: U+10FFFF U+FDD0 `b`, then its bytes, with `\xNN` for a backslash and for each byte outside
 * printable ASCII. Each byte is spelled by itself, so keys with a common prefix have spellings with a common prefix.
 *
 * The client library shares this file, so it imports nothing. Bytes are byte strings, one per character.
 */

export const BINARY_KEYS = "\u{10FFFF}\uFDD0b";

/** BINARY_KEYS in UTF-8. */
export const BINARY_KEY_BYTES = "\xf4\x8f\xbf\xbf\xef\xb7\x90b";

export function escapeBytes(bytes: string): string {
  return bytes.replace(/[^ -[\]-~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

export function unescapeBytes(escaped: string): string {
  return escaped.replace(/\\x[\da-f]{2}/g, (escape) => String.fromCharCode(Number.parseInt(escape.slice(2), 16)));
}

/** The bytes that a Redis client sends for the key with this UTF-8 name. Also works for a prefix. */
export function originalBytes(name: string): string {
  return name.startsWith(BINARY_KEY_BYTES) ? unescapeBytes(name.slice(BINARY_KEY_BYTES.length)) : name;
}
