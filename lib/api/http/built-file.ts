/**
 * Files for browsers: the client (client-file.ts) and the page (page-route.ts).
 *
 * `npm run build` makes them and puts them into the package. A node that runs from its sources has them made when they are first asked for, by a
 * process of their own: the compiler would take more memory than the node.
 */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

/** The compiler takes a second or two, and on a busy machine many times as long. */
const MAKING_MS_MAX = 60_000;

export interface BuiltFile {
  readonly text: string;
  /** Another one for another text. */
  readonly tag: string;
}

export interface BuiltFilePlace {
  /** In the package, from its folder dist. */
  readonly path: string;
  /** In a clone: the program in .ci that prints it, and what that is told. */
  readonly maker: readonly [program: string, ...order: string[]];
}

/** By their path: several nodes of one process have the same. */
const loading = new Map<string, Promise<BuiltFile>>();

/** Resolves with the same each time. It is read or made once, and tried again after a failure. */
export function createBuiltFile({ path, maker: [program, ...order] }: BuiltFilePlace): () => Promise<BuiltFile> {
  const load = async (): Promise<BuiltFile> => {
    try {
      const text = await readFile(new URL(`../../../${path}`, import.meta.url), "utf8").catch(() => make(program, order));
      return { text, tag: createHash("sha256").update(text).digest("base64url").slice(0, 16) };
    } catch (error) {
      loading.delete(path);
      throw error;
    }
  };
  return () => {
    const begun = loading.get(path) ?? load();
    loading.set(path, begun);
    return begun;
  };
}

async function make(program: string, order: readonly string[]): Promise<string> {
  const options = { timeout: MAKING_MS_MAX, maxBuffer: 16 * 1024 * 1024 };
  const path = fileURLToPath(new URL(`../../../.ci/${program}`, import.meta.url));
  return (await promisify(execFile)(process.execPath, [path, ...order], options)).stdout;
}
