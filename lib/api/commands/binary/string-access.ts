/** Reads and rewrites the bytes of a string, for the commands that give them a structure. */
import { keepTtl } from "../../../core/interface/operation.ts";
import type { CommandContext } from "../command.ts";
import { wrongType } from "../reply.ts";
import { bytesOf, keyOf } from "../values.ts";

/** Undefined for an absent key. Throws CommandError for another type. */
export function readString({ values }: CommandContext, key: Buffer): Uint8Array | undefined {
  const value = values.get(key);
  if (value !== undefined && values.kindOf(keyOf(key), value) !== "string") throw wrongType();
  return value && bytesOf(value);
}

/** Leaves the TTL alone. */
export async function rewriteString({ values }: CommandContext, key: Buffer, bytes: Buffer): Promise<void> {
  await values.kv.write([{ ...values.stringWrite(key, bytes), ...keepTtl(values.get(key)) }]);
}
