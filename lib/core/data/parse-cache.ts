/**
 * Keeps what a function has made of the last few large values. One command reads a hash or a set several times, and the next one mostly reads the same: to
 * compare its bytes takes a thousandth of the time that it takes to parse them.
 */

/** Smaller values are parsed in some microseconds, and would only push the large ones out. */
const BYTES_MIN = 1_024;

/** Of all that are kept together. What is made of them takes about ten times as much. */
const BYTES_MAX = 512 * 1024;
const VALUES_MAX = 16;

/** What `parse` returns depends on the bytes alone, and nobody changes it. */
export function parsedLately<T>(parse: (bytes: Uint8Array) => T): (bytes: Uint8Array) => T {
  /** The last that was asked for comes first. */
  const kept: { readonly bytes: Buffer; readonly parsed: T }[] = [];
  return (bytes) => {
    if (bytes.length < BYTES_MIN || bytes.length > BYTES_MAX) return parse(bytes);
    const at = kept.findIndex((one) => one.bytes.equals(bytes));
    const found = at >= 0 ? kept.splice(at, 1)[0]! : { bytes: Buffer.from(bytes), parsed: parse(bytes) };
    kept.unshift(found);
    while (kept.length > VALUES_MAX || kept.reduce((sum, one) => sum + one.bytes.length, 0) > BYTES_MAX) kept.pop();
    return found.parsed;
  };
}
