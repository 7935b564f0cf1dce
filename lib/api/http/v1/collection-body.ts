/** Sends a large collection as JSON in pieces, so that the node serves others in between. */
import { isObjectType, memberJson } from "../../../core/collections/member-json.ts";
import type { Collection } from "../../../core/interface/collections.ts";
import type { KvValue } from "../../../core/interface/kv.ts";

/** A smaller collection is sent from one consistent read. */
const STREAMED_BYTES_MIN = 256 * 1024;

const PIECE_CHARS = 32 * 1024;

export function isLargeCollection({ approximateBytes = 0 }: KvValue): boolean {
  return approximateBytes >= STREAMED_BYTES_MIN;
}

/** Members that change meanwhile may or may not be included. The order is by name, in which no member can come twice. */
export function* jsonPieces(collection: Collection): Generator<string, string> {
  const [opening, closing] = isObjectType(collection.type) ? "{}" : "[]";
  let [piece, separator] = [opening!, ""];
  for (const member of collection.members({ by: "name" })) {
    piece += separator + memberJson(collection.type, member);
    separator = ",";
    if (piece.length < PIECE_CHARS) continue;
    yield piece;
    piece = "";
  }
  return piece + closing!;
}

export function streamCollection(collection: Collection): ReadableStream<Uint8Array> {
  const pieces = jsonPieces(collection);
  return new ReadableStream({
    async pull(controller) {
      await new Promise((resolve) => setImmediate(resolve));
      const { done = false, value } = pieces.next();
      controller.enqueue(Buffer.from(value, "utf8"));
      if (done) controller.close();
    },
  });
}
