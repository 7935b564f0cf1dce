/**
 * The lasting connection between two nodes: a WebSocket at `GET /peer/stream` that stands in for `POST /peer`, at a fraction of its cost.
 *
 * Each WebSocket message is an envelope with what the request or the response would hold: a signature and a frame. There are no error
 * replies. The receiver closes the connection instead, and the sender repeats its request as `POST /peer`, which explains the error.
 */
import { ByteReader, ByteWriter } from "../data/bytes.ts";

export const STREAM_PATH = "/peer/stream";

/** In a response to `POST /peer`: this port accepts the connection. Embedded nodes are never asked for one. */
export const STREAM_HEADER = "concord-stream";

/** A larger frame gains little from the connection. It travels as a request, whose body is read within a memory budget. */
export const STREAM_FRAME_BYTES_MAX = 256 * 1024;

/** Requests without a reply, per connection. */
export const STREAM_REQUESTS_MAX = 64;

const SIGNATURE_BYTES_MAX = 255;

export const ENVELOPE_BYTES_MAX = STREAM_FRAME_BYTES_MAX + SIGNATURE_BYTES_MAX + 6;

export interface Envelope {
  /** A reply repeats the number of its request. */
  readonly number: number;
  /** The Authorization or Authentication-Info header; empty without a cluster key. */
  readonly signature: string;
  /** Empty in a reply if the message has none. */
  readonly frame: Uint8Array;
}

export function encodeEnvelope({ number, signature, frame }: Envelope): Uint8Array {
  const writer = new ByteWriter(frame.length + signature.length + 16);
  writer.uint32(number);
  writer.text(signature);
  writer.raw(frame);
  return writer.view();
}

/** Throws `malformed`. */
export function decodeEnvelope(bytes: Uint8Array): Envelope {
  const reader = new ByteReader(bytes);
  return { number: reader.uint32(), signature: reader.text(SIGNATURE_BYTES_MAX), frame: bytes.subarray(bytes.length - reader.left) };
}
