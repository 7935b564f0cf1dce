/**
 * The entry that announces a deletion in steps, where all copies mirror one history. Its value is the context that the deletion had seen.
 * Every copy that holds it hides those members, and whichever node is the primary removes them.
 *
 * That context includes the entry's own dot. So the entry is hidden like a member.
 */
import { ByteReader, ByteWriter, readStoredContext, writeContext } from "../data/codec.ts";
import { Context } from "../data/context.ts";
import type { Siblings } from "../data/entry.ts";
import type { Stored } from "../policy/stored.ts";

export function intentContent(seen: Context): Stored {
  const writer = new ByteWriter(64);
  writeContext(writer, seen);
  return { contentType: "application/octet-stream", value: writer.copy() };
}

/** Undefined without an intent. Several can meet when all voters are merged. */
export function intentIn(siblings: Siblings): Context | undefined {
  if (siblings.length === 0) return undefined;
  const seen = new Context();
  for (const { value } of siblings) seen.join(readStoredContext(new ByteReader(value)));
  return seen;
}
