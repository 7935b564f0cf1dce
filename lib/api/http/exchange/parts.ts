/** Responses of any size: many pages of keys, and large collections. They are built in chunks, between which the node serves others. */
import { setImmediate } from "node:timers/promises";
import { isObjectType, memberJson } from "../../../core/collections/member-json.ts";
import {
  LARGE_COLLECTION_BYTES,
  type Collection,
  type CollectionMember,
  type CollectionType,
} from "../../../core/interface/collections.ts";
import type { KvValue } from "../../../core/interface/kv.ts";
import type { HttpContext } from "./context.ts";
import type { HeaderValues } from "../../../net/http/errors.ts";
import { json, JSON_HEADERS, respondWithStream } from "./response.ts";
import { valueField } from "./value.ts";

/** Text, a large collection whose JSON belongs in that place, or text that is made as the client reads. */
export type Part = string | Collection | Generator<string>;

export interface Page {
  readonly parts: readonly Part[];
  readonly isLast: boolean;
}

type NextPage = () => Page | Promise<Page>;

/** The size of a streamed page of keys. Reading one blocks the thread for a few milliseconds. */
export const STREAMED_PAGE = { limit: 500, bytesMax: 256 * 1024 } as const;

const CHUNK_CHARS = 32 * 1024;

export function isLargeCollection({ approximateBytes = 0 }: KvValue): boolean {
  return approximateBytes >= LARGE_COLLECTION_BYTES;
}

/** Like valueField, without building a large collection. `name` replaces "value". */
export function valueParts(value: KvValue, name = "value"): Part[] {
  const label = `${JSON.stringify(name)}:`;
  return [label, isLargeCollection(value) ? value.collection! : valueField(value).slice('"value":'.length)];
}

/** Streams the JSON only if it contains a large collection. */
export function jsonOfParts(c: HttpContext, parts: readonly Part[], headers?: HeaderValues): Response | Promise<Response> {
  if (parts.every((part) => typeof part === "string")) return json(c, parts.join(""), 200, headers);
  return streamPages(c, { ...JSON_HEADERS, ...headers }, () => ({ parts, isLast: true }));
}

/** The first chunk is read before the status is sent, so that an unreachable source gives a 503. A later failure breaks the connection. */
export async function streamPages(c: HttpContext, headers: HeaderValues, nextPage: NextPage): Promise<Response> {
  const chunks = chunksOf(nextPage);
  let largest = 0;
  const nextChunk = async (): Promise<{ readonly bytes: Buffer; readonly isLast: boolean }> => {
    const { value, done = false } = await chunks.next();
    const bytes = Buffer.from(value, "utf8");
    // A stream holds one chunk at a time, so only its largest counts.
    if (bytes.length >= largest + CHUNK_CHARS) {
      c.get("unread")?.add(bytes.length - largest, c.env.outgoing);
      largest = bytes.length;
    }
    return { bytes, isLast: done };
  };
  let first: Awaited<ReturnType<typeof nextChunk>> | undefined = await nextChunk();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const { bytes, isLast } = first ?? (await nextChunk());
    first = undefined;
    controller.enqueue(bytes);
    if (isLast) controller.close();
  };
  return respondWithStream(c, new ReadableStream({ pull }, { highWaterMark: 0 }), headers);
}

/** A reader that keeps up never makes the socket wait, so this must give others their turns itself. */
async function* chunksOf(nextPage: NextPage): AsyncGenerator<string, string> {
  let chunk = "";
  for (;;) {
    const { parts, isLast } = await nextPage();
    for (const text of textsOf(parts)) {
      chunk += text;
      if (chunk.length < CHUNK_CHARS) continue;
      yield chunk;
      chunk = "";
      await setImmediate();
    }
    if (isLast) return chunk;
    await setImmediate();
  }
}

function* textsOf(parts: readonly Part[]): Generator<string> {
  for (const part of parts) {
    if (typeof part === "string") yield part;
    else yield* "members" in part ? collectionTexts(part) : part;
  }
}

/** Members that change meanwhile may or may not be included. The order is by name, in which no member can come twice. */
function* collectionTexts(collection: Collection): Generator<string> {
  const [opening, closing] = isObjectType(collection.type) ? "{}" : "[]";
  let separator = "";
  yield opening!;
  for (const member of collection.members({ by: "name" })) {
    yield separator + memberLine(collection.type, member);
    separator = ",";
  }
  yield closing!;
}

/** JSON that a client wrote may have line breaks between its tokens, and an export has one line for each key. */
export function memberLine(type: CollectionType, member: CollectionMember): string {
  return memberJson(type, member).replace(/[\r\n]/g, "");
}
