/** For tests that compare many bytes. */

/** To be compared with `t.is`: `t.deepEqual` lists and sorts the index of each byte, which takes a second for a megabyte. */
export function hexOf(bytes: Uint8Array | undefined): string | undefined {
  return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("hex");
}
