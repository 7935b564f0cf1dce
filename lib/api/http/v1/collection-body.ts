/** Sends a large collection as JSON in pieces, so that the node serves others in between. */
import { isObjectType, memberJson } from "../../../core/collections/member-json.ts";
import type { Collection } from "../../../core/interface/collections.ts";
import type { KvValue } from "../../../core/interface/kv.ts";
import type { Chunk } from "../exchange/keys.ts";

/** A smaller collection is sent from one consistent read. */
const STREAMED_BYTES_MIN = 256 * 1024;

const PIECE_CHARS = 32 * 1024;

export function isLargeCollection({ approximateBytes = 0 }: KvValue): boolean {
  return approximateBytes >= STREAMED_BYTES_MIN;
}

/** Members that change meanwhile may or may not be included. The order is by name, in which no member can come twice. */
function* jsonPieces(collection: Collection): Generator<string, string> {
  const [opening, closing] = isObjectType(collection.type) ? "{}" : "[]";
  let [piece, separator] = [opening!, ""];
  for (const member of collection.members({ by: "name" })) {
    // JSON that a client wrote may have line breaks between its tokens, and an export has one line for each key.
    piece += separator + memberJson(collection.type, member).replace(/[\r\n]/g, "");
    separator = ",";
    if (piece.length < PIECE_CHARS) continue;
    yield piece;
    piece = "";
  }
  return piece + closing!;
}

/** Text, or a large collection whose JSON belongs in that place. */
export type Part = string | Collection;

/** Returns a function that gives the next chunk of the parts. Others are served before each piece of a collection. */
export function chunksOf(parts: readonly Part[]): () => Promise<Chunk> {
  const pieces = (function* () {
    let text = "";
    for (const part of parts) {
      if (typeof part === "string") text += part;
      else {
        if (text !== "") yield text;
        text = yield* jsonPieces(part);
      }
    }
    return text;
  })();
  return async () => {
    await new Promise((resolve) => setImmediate(resolve));
    const { done = false, value } = pieces.next();
    return { text: value, isLast: done };
  };
}

export function isText(parts: readonly Part[]): parts is readonly string[] {
  return parts.every((part) => typeof part === "string");
}

export function streamCollection(collection: Collection): ReadableStream<Uint8Array> {
  const next = chunksOf([collection]);
  return new ReadableStream({
    async pull(controller) {
      const { text, isLast } = await next();
      controller.enqueue(Buffer.from(text, "utf8"));
      if (isLast) controller.close();
    },
  });
}
