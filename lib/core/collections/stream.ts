/** Reads a collection as a stream (stream-records.ts), and works out the changes that append to it and remove from it. */
import { GROUP_MARK } from "../data/reserved-keys.ts";
import type { Collection, CollectionMember, MemberChange, MemberRange } from "../interface/collections.ts";
import {
  AFTER_SUFFIXES,
  decodeHead,
  encodeFields,
  encodeHead,
  HEAD_NAME,
  higherId,
  idInName,
  NO_HEAD,
  recordName,
  STREAM_ID_MAX,
  type StreamHead,
  type StreamId,
} from "./stream-records.ts";
import { sourceIn } from "./view.ts";

const HEAD = Buffer.from(HEAD_NAME);

export function idOfRecord({ name }: Pick<CollectionMember, "name">): StreamId {
  return idInName(name.toString("latin1"));
}

/** Both ids are included. */
export function recordRange(first: StreamId, last: StreamId, reverse = false): MemberRange {
  return {
    by: "name",
    min: { at: Buffer.from(recordName(first, "")) },
    max: { at: Buffer.from(recordName(last, AFTER_SUFFIXES)) },
    reverse,
  };
}

const OLDEST_FIRST = recordRange(0n, STREAM_ID_MAX);
const NEWEST_FIRST = recordRange(0n, STREAM_ID_MAX, true);

/** `suffix` must be random (`suffixOf` in ids.ts). */
export function additionOfRecord(id: StreamId, fields: readonly Uint8Array[], suffix: string): MemberChange & { readonly name: Buffer } {
  return { kind: "set", name: Buffer.from(recordName(id, suffix), "latin1"), value: encodeFields(fields) };
}

export function changeOfHead(head: StreamHead): MemberChange {
  return { kind: "set", name: HEAD, value: encodeHead(head) };
}

export function isChangeOfHead(change: MemberChange): boolean {
  return change.kind === "set" && HEAD.equals(change.name);
}

/** A view, like its collection: use it before the next write. */
export class Stream {
  readonly #collection: Collection;
  #head: StreamHead | undefined;
  #lastId: StreamId | undefined;

  constructor(collection: Collection) {
    this.#collection = collection;
  }

  get exists(): boolean {
    return this.#collection.count > 0;
  }

  get head(): StreamHead {
    if (this.#head !== undefined) return this.#head;
    const member = this.#collection.get(HEAD);
    return (this.#head = member === undefined ? NO_HEAD : decodeHead(member.value));
  }

  /** The number of records. */
  get length(): number {
    return this.#collection.count - (this.head === NO_HEAD ? 0 : 1) - sourceIn(this.#collection).tally!(GROUP_MARK);
  }

  /** The number of records that were ever added. */
  get added(): number {
    return this.length + this.head.removed;
  }

  get oldestFirst(): Iterable<CollectionMember> {
    return this.#collection.members(OLDEST_FIRST);
  }

  get first(): CollectionMember | undefined {
    const [record] = this.oldestFirst;
    return record;
  }

  get last(): CollectionMember | undefined {
    const [record] = this.#collection.members(NEWEST_FIRST);
    return record;
  }

  /** The highest id that the stream has ever held, or that XSETID has set. */
  get lastId(): StreamId {
    if (this.#lastId !== undefined) return this.#lastId;
    const { last, head } = this;
    return (this.#lastId = higherId(head.lastId, last === undefined ? 0n : idOfRecord(last)));
  }

  /**
   * Removes records, given in ascending order. The head takes over the last id, also if that record stays: another node may remove it
   * concurrently, and a node that has received only this change must not reuse a removed id.
   */
  removalOf(records: readonly Pick<CollectionMember, "name">[], by: "trim" | "delete"): MemberChange[] {
    if (records.length === 0) return [];
    const highest = idOfRecord(records.at(-1)!);
    const { maxDeletedId, removed } = this.head;
    const head = {
      lastId: higherId(this.lastId, highest),
      maxDeletedId: by === "delete" ? higherId(maxDeletedId, highest) : maxDeletedId,
      removed: removed + records.length,
    };
    return [changeOfHead(head), ...records.map(({ name }): MemberChange => ({ kind: "remove", name }))];
  }
}
