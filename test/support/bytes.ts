/** For tests that compare many bytes. */

/** Compare the result with `t.is`. On bytes, `t.deepEqual` takes a second per megabyte. */
export function hexOf(bytes: Uint8Array | undefined): string | undefined {
  return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("hex");
}

/** The offset of each occurrence of a text. */
export function placesOf(file: Buffer, text: string): number[] {
  const places: number[] = [];
  for (let at = file.indexOf(text, 0, "latin1"); at >= 0; at = file.indexOf(text, at + 1, "latin1")) places.push(at);
  return places;
}
