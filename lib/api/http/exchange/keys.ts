/** What the handlers of key routes share: submitting a write, and streaming pages of keys. */
import type { KeyOperation } from "../../../core/interface/operation.ts";
import type { RemoteReceipt } from "../../../core/interface/remote.ts";
import type { Keyspace, MaybePromise } from "../../../core/routing/keyspace.ts";
import type { RoutedWriteOptions } from "../../../core/routing/routed-writes.ts";
import { markSubmitted, type Pipelined } from "../../../net/listener/pipelining.ts";
import { httpResponse, type HttpResponse } from "./http-response.ts";

/** Submits a request's last write. Later pipelined writes wait for one that goes to another node, because they could overtake it. */
export function submitWrite(
  keyspace: Keyspace,
  outgoing: Pipelined,
  operations: readonly KeyOperation[],
  options?: RoutedWriteOptions,
): Promise<RemoteReceipt> {
  const written = keyspace.write(operations, options);
  if (keyspace.areLocal(operations)) markSubmitted(outgoing);
  return written;
}

export interface Chunk {
  readonly text: string;
  readonly isLast: boolean;
}

/** Characters to collect before writing to the socket. */
const CHUNK_CHARS = 64 * 1024;

/**
 * Streams the texts of all pages, so that memory use does not depend on the store's size. The first chunk is read before the status is
 * sent, so that an unreachable source gives a 503. A later failure breaks the connection.
 */
export async function streamPages(contentType: string, nextPage: () => MaybePromise<Chunk>): Promise<HttpResponse> {
  const nextChunk = async (): Promise<Chunk> => {
    let { text, isLast } = await nextPage();
    while (!isLast && text.length < CHUNK_CHARS) {
      const page = await nextPage();
      text += page.text;
      isLast = page.isLast;
    }
    return { text, isLast };
  };
  const send = (controller: ReadableStreamDefaultController<Uint8Array>, { text, isLast }: Chunk): void => {
    if (text !== "") controller.enqueue(Buffer.from(text, "utf8"));
    if (isLast) controller.close();
  };
  const first = await nextChunk();
  const stream = new ReadableStream<Uint8Array>(
    { start: (controller) => send(controller, first), pull: async (controller) => send(controller, await nextChunk()) },
    { highWaterMark: 1 },
  );
  return httpResponse(stream, { "content-type": contentType });
}
