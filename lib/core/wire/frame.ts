/**
 * Encodes messages as frames: magic byte, version, kind, exchange number, optional extras (extras.ts), body, checksum.
 *
 * The checksum is needed because TCP's misses about one damaged packet in 65,536, and proxies and disks on the path have none. It is
 * verified before any field is used. `decodeFrame` returns errors and does not throw them.
 *
 * A repair answer that was requested with `deflates` is another magic byte and its deflated frame. Each is compressed alone. Pushes never
 * are: they mix a client's text with fresh secrets, which their length would reveal through TLS.
 */
import { constants, crc32, deflateRawSync, inflateRawSync } from "node:zlib";
import { ByteReader, ByteWriter, malformed } from "../data/codec.ts";
import { ConcordError } from "../errors.ts";
import { atOnce, isNewStep, type Steps } from "../steps.ts";
import { encodedEntries, readEntries, writeEntry } from "./frame-parts.ts";
import { readExtras, writeExtras } from "./extras.ts";
import {
  EXTRAS_VERSION,
  MESSAGES,
  PROTOCOL_VERSION,
  rowOf,
  type Message,
  type MessageName,
  type RepairAnswer,
  type WireEntry,
} from "./message.ts";

export { entriesBytes } from "./frame-parts.ts";

/** The size limit of a frame. One repair response with its context and a value of maximum size fits easily. */
export const FRAME_BYTES_MAX = 16 * 1024 * 1024;

const MAGIC = 0xc0;
const DEFLATED_MAGIC = 0xc1;

/** A smaller frame fits into one packet anyway. */
const DEFLATED_BYTES_MIN = 1_024;

/** Message names by number. */
const NAMES = new Map(Object.entries(MESSAGES).map(([name, { number }]) => [number, name as MessageName]));

export type Decoded = { readonly ok: true; readonly message: Message } | { readonly ok: false; readonly problem: string };

/** A context of this size takes milliseconds by itself. */
const LONG_BYTES = 64 * 1024;

export function encodeFrame(message: Message): Buffer {
  return atOnce(encodeSteps(message));
}

export function* encodeSteps(message: Message): Steps<Buffer> {
  const writer = new ByteWriter(512);
  writer.uint8(MAGIC);
  writer.uint8(message.extras === undefined ? PROTOCOL_VERSION : EXTRAS_VERSION);
  const row = rowOf(message.kind);
  writer.uint8(row.number);
  writer.uint32(message.exchange);
  if (message.extras !== undefined) writeExtras(writer, message.extras);
  row.write(writer, message);
  if (writer.length > LONG_BYTES) yield;
  if (message.kind === "push") writer.raw(encodedEntries(message.entries));
  else if ("entries" in message) yield* writeEntries(writer, message.entries);
  writer.uint32(crc32(writer.view()));
  if (message.kind !== "repair-answer" || message.extras?.deflates !== true || writer.length < DEFLATED_BYTES_MIN) return writer.view();
  yield;
  // This takes about 10 ms per megabyte.
  const deflated = Buffer.concat([Buffer.of(DEFLATED_MAGIC), deflateRawSync(writer.view(), { level: constants.Z_BEST_SPEED })]);
  return deflated.length < writer.length ? deflated : writer.view();
}

/** Throws `malformed`. */
function inflate(bytes: Uint8Array): Buffer {
  try {
    return inflateRawSync(bytes, { maxOutputLength: FRAME_BYTES_MAX });
  } catch {
    throw malformed(`compressed bytes that are damaged, or hold more than ${FRAME_BYTES_MAX}`);
  }
}

function* writeEntries(writer: ByteWriter, entries: readonly WireEntry[]): Steps<void> {
  writer.varint(entries.length);
  for (const [i, entry] of entries.entries()) {
    if (isNewStep(i)) yield;
    writeEntry(writer, entry);
  }
}

/** The kind in a frame's header, before any validation. */
export function claimedKind(frame: Uint8Array): MessageName | undefined {
  return NAMES.get(frame[2] ?? -1);
}

/** Entries of the message are views of `frame`. */
export function decodeFrame(frame: Uint8Array): Decoded {
  return atOnce(decodeSteps(frame));
}

export function* decodeSteps(frame: Uint8Array): Steps<Decoded> {
  try {
    if (frame[0] !== DEFLATED_MAGIC) return { ok: true, message: yield* readFrame(frame) };
    const inflated = inflate(frame.subarray(1));
    if (claimedKind(inflated) !== "repair-answer") throw malformed("a compressed frame that is no repair answer");
    const answer = (yield* readFrame(inflated)) as RepairAnswer;
    return { ok: true, message: { ...answer, deflatedBytes: frame.length } };
  } catch (error) {
    if (error instanceof ConcordError) return { ok: false, problem: error.message };
    throw error;
  }
}

/** Verifies the checksum and returns the bytes before it. */
function checked(bytes: Uint8Array): Uint8Array {
  const body = bytes.subarray(0, bytes.length - 4);
  if (new ByteReader(bytes.subarray(body.length)).uint32() !== crc32(body)) throw malformed("a frame whose checksum does not match");
  return body;
}

function* readFrame(frame: Uint8Array): Steps<Message> {
  if (frame.length > FRAME_BYTES_MAX) throw malformed(`a frame of ${frame.length} bytes, over the limit of ${FRAME_BYTES_MAX}`);
  if (frame.length < 11) throw malformed(`a frame of ${frame.length} bytes`);
  const body = checked(frame);
  const reader = new ByteReader(body);
  if (reader.uint8() !== MAGIC) throw malformed("a frame with a wrong magic byte");
  const version = reader.uint8();
  if (version !== PROTOCOL_VERSION && version !== EXTRAS_VERSION)
    throw malformed(`protocol version ${version}; this node speaks ${PROTOCOL_VERSION} and ${EXTRAS_VERSION}`);
  const kind = NAMES.get(reader.uint8());
  if (kind === undefined) throw malformed("a message of an unknown kind");
  const entries: WireEntry[] = [];
  const exchange = reader.uint32();
  const extras = version === EXTRAS_VERSION ? readExtras(reader) : undefined;
  const plain = rowOf(kind).read(reader, exchange, entries);
  const message = extras === undefined ? plain : { ...plain, extras };
  if (body.length - reader.left > LONG_BYTES) yield;
  if ("entries" in message) yield* readEntries(reader, entries);
  reader.end();
  return message;
}
