/** Builds a frame with a valid header and checksum around an arbitrary body. */
import { crc32 } from "node:zlib";
import { PROTOCOL_VERSION } from "../../lib/core/wire/message.ts";

const MAGIC = 0xc0;

export function framed(kind: number, body: Uint8Array, version = PROTOCOL_VERSION, magic = MAGIC): Buffer {
  const head = Buffer.concat([Buffer.from([magic, version, kind, 1, 0, 0, 0]), body]);
  const sum = Buffer.alloc(4);
  sum.writeUInt32LE(crc32(head));
  return Buffer.concat([head, sum]);
}
