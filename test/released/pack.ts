/** A compressed archive: one line of JSON with the file names and lengths, followed by the contents. */
import { mkdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";

export type Files = ReadonlyMap<string, Uint8Array>;

export function pack(files: Files): Buffer {
  const head = JSON.stringify([...files].map(([name, bytes]) => [name, bytes.length]));
  const whole = Buffer.concat([Buffer.from(`${head}\n`), ...files.values()]);
  return brotliCompressSync(whole, {
    params: { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS, [constants.BROTLI_PARAM_QUALITY]: 9 },
  });
}

export function unpack(packed: Uint8Array): Files {
  const whole = brotliDecompressSync(packed);
  let end = whole.indexOf("\n") + 1;
  const names = JSON.parse(whole.toString("utf8", 0, end)) as [name: string, length: number][];
  return new Map(names.map(([name, length]) => [name, whole.subarray(end, (end += length))]));
}

export async function writeFiles(folder: string, files: Files): Promise<void> {
  for (const [name, bytes] of files) {
    const path = join(folder, name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, bytes);
  }
}
