/** Loads the files that a node serves to browsers: the page and the client. `npm run build` and `npm start` build them into dist/. */
import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";

export interface BuiltFile {
  readonly text: string;
  /** A hash of the text, for the ETag. */
  readonly tag: string;
}

/** `path` is relative to dist/. The loader keeps the file once it has been read, and tries again after a failure. */
export function createBuiltFile(path: string): () => Promise<BuiltFile> {
  let file: BuiltFile | undefined;
  return async () => (file ??= await read(path));
}

async function read(path: string): Promise<BuiltFile> {
  const text = await readFile(join(createRequire(import.meta.url).resolve("concord/package.json"), "../dist", path), "utf8");
  return { text, tag: createHash("sha256").update(text).digest("base64url").slice(0, 16) };
}
