/** The node's permanent id, stored in its data folder. A folder without the file gets one when it is opened. */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { incarnationIn, newIncarnation } from "../core/data/dot.ts";
import type { Random } from "../core/ports.ts";
import { replaceFileDurably } from "./atomic-file.ts";
import { storageError } from "./failure.ts";

export const NODE_ID_FILE = "concord-node-id";

const DRAFT = ".concord-node-id";

/** Returns eight bytes as a string. A missing or invalid file is replaced with a new id, which peers learn quickly. */
export async function readNodeId(folder: string, random: Random): Promise<string> {
  const text = await readFile(join(folder, NODE_ID_FILE), "latin1").catch(() => "");
  const known = /^([0-9a-f]{16})\n?$/.exec(text)?.[1];
  if (known !== undefined) return incarnationIn(known);
  const id = newIncarnation(random);
  await writeNodeId(folder, id);
  return id;
}

/** Rejects with ConcordError. */
export async function writeNodeId(folder: string, id: string): Promise<void> {
  try {
    await replaceFileDurably(join(folder, NODE_ID_FILE), `${Buffer.from(id, "latin1").toString("hex")}\n`, join(folder, DRAFT));
  } catch (error) {
    throw storageError(folder, error);
  }
}
