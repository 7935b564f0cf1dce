/**
 * The Redis commands that rebuild one stream, with its consumer groups.
 *
 * Redis claims only a record that exists, but a pending record may have been trimmed. So the groups come first: each pending id gets a
 * placeholder record and is claimed. The stream is then emptied and rewound, which leaves the pending records alone.
 */
import type { Report } from "../../../lib/client/formats/records.ts";
import { bytesOfJson, bytesOfText } from "../../../lib/core/collections/member-json.ts";
import { formatStreamId, higherId, parseStreamId, type StreamId } from "../../../lib/core/collections/stream-records.ts";
import { elementsOf, propertiesOf } from "../../../lib/core/json/json-parts.ts";

/** Takes the words of a command, as byte strings. */
export type Emit = (words: readonly string[]) => void;

interface Head {
  readonly lastId: string;
  readonly maxDeletedId: string;
  readonly removed: number;
}

interface Group {
  readonly lastDeliveredId: string;
  readonly entriesRead: number | null;
}

type GroupElement = { readonly group: string } & (
  | Group
  | { readonly late: string }
  | { readonly consumer: string; readonly seenMs: number }
  | { readonly consumer: string; readonly pending: string; readonly deliveredMs: number; readonly deliveries: number }
);

const isOfGroup = (element: string): boolean => element.startsWith('{"group":');

const bytesOf = (name: string): string => bytesOfText(name).toString("latin1");

export class StreamCommands {
  readonly #key: string;
  readonly #emit: Emit;
  readonly #warn: Report["warn"];
  readonly #groups = new Map<string, Group>();
  #head: Head = { lastId: "0-0", maxDeletedId: "0-0", removed: 0 };
  #records = 0;
  /** The last id that the stream in Redis has by now. Before the first record it is that of a placeholder. */
  #lastId: StreamId = 0n;

  constructor(key: string, emit: Emit, warn: Report["warn"]) {
    this.#key = key;
    this.#emit = emit;
    this.#warn = warn;
  }

  /** Takes the stream's JSON, or one part of it. No part with groups may follow a part with records. */
  add(json: string): void {
    const elements = elementsOf(json)!;
    for (const element of elements) if (isOfGroup(element)) this.#addToGroup(JSON.parse(element) as GroupElement);
    for (const element of elements) {
      if (element.startsWith('{"lastId":')) this.#head = JSON.parse(element) as Head;
      else if (!isOfGroup(element)) this.#addRecord(element);
    }
  }

  end(): void {
    const key = this.#key;
    if (this.#records === 0 && this.#groups.size === 0) this.#addPlaceholder(1n);
    if (this.#records === 0) this.#rewind();
    const { lastId, maxDeletedId, removed } = this.#head;
    const last = [lastId, maxDeletedId].map((id) => parseStreamId(id)!).reduce(higherId, this.#lastId);
    this.#emit(["XSETID", key, formatStreamId(last), "ENTRIESADDED", String(this.#records + removed), "MAXDELETEDID", maxDeletedId]);
    // Only now, because a server may limit ENTRIESREAD to the records that were added.
    for (const [group, { lastDeliveredId, entriesRead }] of this.#groups)
      this.#emit(["XGROUP", "SETID", key, group, lastDeliveredId, "ENTRIESREAD", String(entriesRead ?? -1)]);
  }

  #addToGroup(element: GroupElement): void {
    const key = this.#key;
    const group = bytesOf(element.group);
    if ("lastDeliveredId" in element) {
      this.#groups.set(group, element);
      return this.#emit(["XGROUP", "CREATE", key, group, "0", "MKSTREAM"]);
    }
    // The leftovers of a destroyed group.
    if (!this.#groups.has(group)) return;
    if ("late" in element)
      return this.#warn("records that arrived behind a group's position will not be delivered to that group", 1, "left out");
    if ("seenMs" in element) return this.#emit(["XGROUP", "CREATECONSUMER", key, group, bytesOf(element.consumer)]);
    const { consumer, pending, deliveredMs, deliveries } = element;
    this.#addPlaceholder(parseStreamId(pending)!);
    const options = ["TIME", String(deliveredMs), "RETRYCOUNT", String(deliveries), "FORCE", "JUSTID"];
    this.#emit(["XCLAIM", key, group, bytesOf(consumer), "0", pending, ...options]);
  }

  #addPlaceholder(id: StreamId): void {
    if (id <= this.#lastId) this.#rewind();
    this.#emit(["XADD", this.#key, formatStreamId(id), "", ""]);
    this.#lastId = id;
  }

  #rewind(): void {
    if (this.#lastId === 0n) return;
    this.#emit(["XTRIM", this.#key, "MAXLEN", "0"]);
    this.#emit(["XSETID", this.#key, "0-0"]);
    this.#lastId = 0n;
  }

  #addRecord(element: string): void {
    if (this.#records === 0) this.#rewind();
    const [id, fields] = propertiesOf(element)!.map(({ value }) => value) as [string, string];
    const parsed = parseStreamId(id.slice(1, -1))!;
    if (parsed <= this.#lastId) return this.#warn("records with the same id as another in their stream were left out", 1, "left out");
    this.#emit(["XADD", this.#key, id.slice(1, -1), ...elementsOf(fields)!.map((word) => bytesOfJson(word).toString("latin1"))]);
    this.#lastId = parsed;
    this.#records++;
  }
}
