/**
 * Responses of any size: many pages of keys, and large collections. They are built in chunks, between which the node serves others.
 *
 * A write can come between two chunks. So a large collection is read again as a transaction, and its text is kept until the client has it.
 * Only one beyond the reply budget is read as the client reads, and may then mix several states.
 */
import { setImmediate } from "node:timers/promises";
import { isObjectType, memberJson } from "../../../core/collections/member-json.ts";
import {
  LARGE_COLLECTION_BYTES,
  type Collection,
  type CollectionMember,
  type CollectionType,
} from "../../../core/interface/collections.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { KvValue } from "../../../core/interface/kv.ts";
import { REPLY_BYTES_MAX, REPLY_ITEMS_MAX } from "../../../core/interface/reply-budget.ts";
import { withPauses, type Steps } from "../../../core/steps.ts";
import { takeTurns } from "../../../runtime/turns.ts";
import type { CommandContext } from "../../commands/command.ts";
import type { HttpContext } from "./context.ts";
import type { HeaderValues } from "../../../net/http/errors.ts";
import { json, JSON_HEADERS, respondWithStream } from "./response.ts";
import { valueField } from "./value.ts";

/** Text, a large collection whose JSON belongs in that place, or text that is made as the client reads. */
type Text = string | Collection | IteratorObject<string>;

/** Precedes each element of the response's array, and gives the comma for all but the first. A key that is read again may be gone. */
export const ELEMENT = Symbol("element");

export type Part = Text | typeof ELEMENT | ((hold: Hold) => Promise<readonly Part[]>);

/** Counts the bytes that a response keeps for its client. Throws HttpError if too many responses do. */
type Hold = (bytes: number) => void;

export type Store = Pick<CommandContext, "keyspace" | "transactions">;

export type Answer = Response | { readonly parts: readonly Part[]; readonly headers?: HeaderValues };

export interface Page {
  readonly parts: readonly Part[];
  readonly isLast: boolean;
}

type NextPage = () => Page | Promise<Page>;

/** The size of a streamed page of keys. Reading one blocks the thread for a few milliseconds. */
export const STREAMED_PAGE = { limit: 500, bytesMax: 256 * 1024 } as const;

const CHUNK_CHARS = 32 * 1024;

const COMMA = ",\n";

export function isLargeCollection({ approximateBytes = 0 }: KvValue): boolean {
  return approximateBytes >= LARGE_COLLECTION_BYTES;
}

/** Like valueField, without building a large collection. `name` replaces "value". */
export function valueParts(value: KvValue, name = "value"): Part[] {
  const label = `${JSON.stringify(name)}:`;
  return [label, isLargeCollection(value) ? value.collection! : valueField(value).slice('"value":'.length)];
}

/** Whether writes may change this value while it is sent. Another node's value has arrived whole. */
export function isReadInChunks({ keyspace }: Store, key: string, value: KvValue): boolean {
  return isLargeCollection(value) && keyspace.isLocal(key);
}

export function fitsReply({ collection, approximateBytes = 0 }: KvValue): boolean {
  return (collection?.count ?? 0) <= REPLY_ITEMS_MAX && approximateBytes <= REPLY_BYTES_MAX;
}

/** The parts for one key among many. `partsOf` may be called again with a later value. */
export function partsOfKey(store: Store, key: string, value: KvValue, partsOf: (value: KvValue) => readonly Part[]): readonly Part[] {
  if (!isReadInChunks(store, key, value) || !fitsReply(value)) return partsOf(value);
  const answerTo = (now: KvValue | undefined) => ({ parts: now === undefined ? [] : partsOf(now) });
  return [async (hold) => (await atOneState(store, key, hold, answerTo)).parts];
}

/** The response for one key. `answerTo` may be called again with a later value. */
export function respondWithKey(
  c: HttpContext,
  store: Store,
  key: string,
  value: KvValue | undefined,
  answerTo: (value: KvValue | undefined) => Answer,
): Response | Promise<Response> {
  const respond = (answer: Answer) => ("parts" in answer ? jsonOfParts(c, answer.parts, answer.headers) : answer);
  // An answer without the members, such as 304, needs no second read.
  const first = answerTo(value);
  if (!("parts" in first) || value === undefined || !isReadInChunks(store, key, value) || !fitsReply(value)) return respond(first);
  return atOneState(store, key, holdFor(c), answerTo).then(respond);
}

async function atOneState<T extends Answer>(
  store: Store,
  key: string,
  hold: Hold,
  answerTo: (value: KvValue | undefined) => T,
): Promise<T> {
  return store.keyspace.gate.pass("read", () =>
    store.transactions.read([key], async (reads) => {
      const value = reads.get(key);
      const answer = answerTo(value);
      if (!("parts" in answer) || value === undefined || !fitsReply(value)) return answer;
      hold(value.approximateBytes ?? 0);
      const parts = await withPauses(withMembersRead(answer.parts), () => {
        // The next attempt makes writers wait.
        if (reads.hasChanged) throw new ConcordError("condition-failed", "the key has changed during the read");
        return takeTurns();
      });
      return { ...answer, parts };
    }),
  );
}

/** Replaces each collection by its text, in chunks. */
function* withMembersRead(parts: readonly Part[]): Steps<Part[]> {
  const read: Part[] = [];
  for (const part of parts) {
    if (typeof part !== "object") {
      read.push(part);
      continue;
    }
    const chunks: string[] = [];
    let texts: string[] = [];
    let chars = 0;
    for (const text of textsOf(part)) {
      texts.push(text);
      chars += text.length;
      if (chars < CHUNK_CHARS) continue;
      chunks.push(texts.join(""));
      [texts, chars] = [[], 0];
      yield;
    }
    read.push([...chunks, texts.join("")].values());
  }
  return read;
}

/** Streams the JSON only if it contains a large collection. */
export function jsonOfParts(c: HttpContext, parts: readonly Part[], headers?: HeaderValues): Response | Promise<Response> {
  if (!parts.every((part) => typeof part === "string" || part === ELEMENT))
    return streamPages(c, { ...JSON_HEADERS, ...headers }, () => ({ parts, isLast: true }));
  const first = parts.indexOf(ELEMENT);
  return json(c, parts.map((part, at) => (part !== ELEMENT ? part : at === first ? "" : COMMA)).join(""), 200, headers);
}

/** A stream holds one chunk or one collection at a time, so only the largest counts. */
function holdFor(c: HttpContext): Hold {
  let largest = 0;
  return (bytes) => {
    if (bytes < largest + CHUNK_CHARS) return;
    c.get("unread")?.add(bytes - largest, c.env.outgoing);
    largest = bytes;
  };
}

/** The first chunk is read before the status is sent, so that an unreachable source gives a 503. A later failure breaks the connection. */
export async function streamPages(c: HttpContext, headers: HeaderValues, nextPage: NextPage): Promise<Response> {
  const hold = holdFor(c);
  const chunks = chunksOf(nextPage, hold);
  const nextChunk = async (): Promise<{ readonly bytes: Buffer; readonly isLast: boolean }> => {
    const { value, done = false } = await chunks.next();
    const bytes = Buffer.from(value, "utf8");
    hold(bytes.length);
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
async function* chunksOf(nextPage: NextPage, hold: Hold): AsyncGenerator<string, string> {
  let chunk = "";
  let separator = "";
  async function* add(parts: readonly Part[]): AsyncGenerator<string> {
    for (const part of parts) {
      if (typeof part === "function") yield* add(await part(hold));
      else if (part === ELEMENT) {
        chunk += separator;
        separator = COMMA;
      } else {
        for (const text of textsOf(part)) {
          chunk += text;
          if (chunk.length < CHUNK_CHARS) continue;
          yield chunk;
          chunk = "";
          await setImmediate();
        }
      }
    }
  }
  for (;;) {
    const { parts, isLast } = await nextPage();
    yield* add(parts);
    if (isLast) return chunk;
    await setImmediate();
  }
}

function textsOf(part: Text): Iterable<string> {
  if (typeof part === "string") return [part];
  return "members" in part ? collectionTexts(part) : part;
}

/** The order is by name, in which no member can come twice. */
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
