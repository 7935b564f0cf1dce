/** Encodes a bundle. Each part is its partition, its flags, and a message as in a frame, without the frame's header and checksum. */
import { malformed, type ByteReader, type ByteWriter } from "../data/bytes.ts";
import { atOnce } from "../steps.ts";
import { readExtras, writeExtras } from "./extras.ts";
import { encodedEntries, readEntries } from "./frame-parts.ts";
import type { Bundle, BundlePart, CopyMessage, WireEntry } from "./message-types.ts";

type Body = Pick<Bundle, "origin" | "partitions" | "parts">;
type Kind = CopyMessage["kind"];

/** The rows of message.ts. */
type RowOf = (kind: Kind) => {
  readonly number: number;
  write(writer: ByteWriter, message: CopyMessage): void;
  read(reader: ByteReader, exchange: number, entries: readonly WireEntry[]): CopyMessage;
};

const PARTITIONS_MAX = 256;

/** Leaves room for two messages of each partition. */
const PARTS_MAX = 2 * PARTITIONS_MAX;

/** The entries and removed dots of all parts together, which bounds the memory of a decoded bundle. */
const ITEMS_MAX = 1 << 18;

const HAS_MESSAGE = 1;
const HAS_EXTRAS = 2;
const IS_COMPLETE = 4;

export function writeBundle(writer: ByteWriter, { origin, partitions, parts }: Body, rowOf: RowOf): void {
  writer.fixedChars(origin);
  writer.varint(partitions);
  writer.varint(parts.length);
  for (const { partition, message, isComplete } of parts) {
    writer.uint8(partition);
    const contents = message === undefined ? 0 : HAS_MESSAGE | (message.extras === undefined ? 0 : HAS_EXTRAS);
    writer.uint8(contents | (isComplete === true ? IS_COMPLETE : 0));
    if (message === undefined) continue;
    const row = rowOf(message.kind);
    writer.uint8(row.number);
    writer.uint32(message.exchange);
    if (message.extras !== undefined) writeExtras(writer, message.extras);
    row.write(writer, message);
    if ("entries" in message) writer.raw(encodedEntries(message.entries));
  }
}

/** `kinds`: the messages that this bundle may contain. Throws `malformed`. */
export function readBundle(reader: ByteReader, kinds: readonly Kind[], rowOf: RowOf): Body {
  const origin = reader.fixedChars(8);
  const partitions = reader.varint(PARTITIONS_MAX);
  const count = reader.varint(PARTS_MAX);
  let items = 0;
  const parts = Array.from({ length: count }, (): BundlePart => {
    const partition = reader.uint8();
    const flags = reader.uint8();
    if (partition >= partitions) throw malformed(`partition ${partition} of ${partitions}`);
    const message = (flags & HAS_MESSAGE) === 0 ? undefined : readMessage(reader, (flags & HAS_EXTRAS) !== 0, kinds, rowOf);
    if (count > 1 && message !== undefined && message.kind !== "push" && message.kind !== "push-ack")
      throw malformed(`a ${message.kind} that shares a bundle`);
    if (message?.kind === "push") for (const { gone } of message.entries) items += 1 + gone.length;
    if (items > ITEMS_MAX) throw malformed(`a bundle with more than ${ITEMS_MAX} entries and removed dots`);
    return { partition, message, ...((flags & IS_COMPLETE) !== 0 && { isComplete: true }) };
  });
  return { origin, partitions, parts };
}

function readMessage(reader: ByteReader, hasExtras: boolean, kinds: readonly Kind[], rowOf: RowOf): CopyMessage {
  const number = reader.uint8();
  const kind = kinds.find((one) => rowOf(one).number === number);
  if (kind === undefined) throw malformed("a message that does not belong in this bundle");
  const exchange = reader.uint32();
  const extras = hasExtras ? readExtras(reader) : undefined;
  const entries: WireEntry[] = [];
  const message = rowOf(kind).read(reader, exchange, entries);
  // With an infinite step, the first call reads all entries.
  if ("entries" in message) atOnce(readEntries(reader, entries));
  return extras === undefined ? message : { ...message, extras };
}
