/** A group's `entries-read` and `lag`. Like Valkey, it counts while it can, and gives up if deleted records lie in the way. */
import type { GroupState } from "../../../../core/collections/groups/group-members.ts";
import type { StreamId } from "../../../../core/collections/stream-records.ts";
import { idOfRecord, type Stream } from "../../../../core/collections/stream.ts";

export class Progress {
  readonly #stream: Stream;
  readonly #added: number;
  #firstId: StreamId | undefined;

  constructor(stream: Stream) {
    this.#stream = stream;
    this.#added = stream.added;
  }

  /** The state after the record with this id has been delivered. It may be a late one. */
  after(state: GroupState, id: StreamId): GroupState {
    const { position, entriesRead } = state;
    if (id <= position) return entriesRead === null || entriesRead >= this.#added ? state : { ...state, entriesRead: entriesRead + 1 };
    const counted =
      entriesRead === null || this.#hasSkippedFrom(position) ? this.#addedUpTo(id) : Math.min(entriesRead + 1, Number.MAX_SAFE_INTEGER);
    return { ...state, position: id, entriesRead: counted };
  }

  lagOf({ position, entriesRead }: GroupState): number | null {
    if (this.#added === 0) return 0;
    const read = entriesRead === null || this.#hasGapFrom(position) ? this.#addedUpTo(position) : entriesRead;
    return read === null ? null : this.#added - read;
  }

  /** Only for a stream with records. */
  get #first(): StreamId {
    return (this.#firstId ??= idOfRecord(this.#stream.first!));
  }

  /** Whether records after this position may have been removed unread, so that counting the deliveries would fall short. */
  #hasSkippedFrom(position: StreamId): boolean {
    return position < this.#first || this.#hasGapFrom(position);
  }

  /** Whether XDEL has left a gap among the records from this id on. */
  #hasGapFrom(id: StreamId): boolean {
    const { maxDeletedId } = this.#stream.head;
    return maxDeletedId > 0n && maxDeletedId >= id && this.#stream.length > 0;
  }

  /** Known only at the ends of the stream. */
  #addedUpTo(id: StreamId): number | null {
    const { lastId, length, head } = this.#stream;
    if (id > lastId) return null;
    if (id === lastId || length === 0) return this.#added;
    const hasGap = head.maxDeletedId >= this.#first || (id > 0n && id < head.maxDeletedId);
    return id > this.#first || hasGap ? null : head.removed + Number(id === this.#first);
  }
}
