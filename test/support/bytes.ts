/** For tests that compare many bytes. */

/** Compare the result with `t.is`. On bytes, `t.deepEqual` takes a second per megabyte. */
export function hexOf(bytes: Uint8Array | undefined): string | undefined {
  return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("hex");
}
