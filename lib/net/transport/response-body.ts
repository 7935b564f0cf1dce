/** Reads a peer's response, and reports its progress. */
import type { Readable } from "node:stream";
import { ConcordError } from "../../core/errors.ts";
import { FRAME_BYTES_MAX } from "../../core/wire/frame.ts";
import type { IdleTimeout } from "./idle-timeout.ts";

/** A response body from undici. */
interface BodyReadable extends Readable {
  bytes(): Promise<Uint8Array>;
}

/** Responses up to this size are read without progress reports. */
const SHORT_BYTES = 16 * 1024;

/** Reads a whole response. Rejects if it exceeds the frame limit. `length` is the Content-Length, which the HTTP parser enforces. */
export async function readWhole(body: BodyReadable, length: unknown, timeout: IdleTimeout): Promise<Uint8Array> {
  if (Number(length) <= SHORT_BYTES) return body.bytes();
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    timeout.onProgress(true, chunk.length);
    // Leaving the loop destroys the connection.
    if (bytes > FRAME_BYTES_MAX) throw new ConcordError("peer-failed", "its answer is too large");
    chunks.push(chunk);
  }
  return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
}
