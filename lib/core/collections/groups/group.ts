/** Reads one consumer group of a stream (group-members.ts). */
import type { Collection } from "../../interface/collections.ts";
import { scoreChars } from "../ids.ts";
import type { MemberSource, Span } from "../source.ts";
import { recordName, STREAM_ID_MAX, type StreamId } from "../stream-records.ts";
import { sourceIn } from "../view.ts";
import {
  consumerName,
  decodeGroupMember,
  POSITIONS,
  scoreOfConsumer,
  sectionOf,
  tallyName,
  type Consumer,
  type GroupMember,
  type GroupState,
  type Kind,
  type Late,
  type Pending,
} from "./group-members.ts";

function* membersIn<T extends GroupMember>(source: MemberSource, span: Span): Iterable<T> {
  for (const { id, value } of source.walk(span)) yield decodeGroupMember(id, value) as T;
}

function memberAt<T extends GroupMember>(source: MemberSource, name: string): T | undefined {
  const member = source.get(name);
  return member && (decodeGroupMember(name, member.value) as T);
}

function under(prefix: string, reverse = false): Span {
  return { by: "name", from: prefix, to: `${prefix}\x7f`, reverse };
}

/** In no particular order. */
export function groupsOf(stream: Collection): Group[] {
  const source = sourceIn(stream);
  return Array.from(membersIn<GroupState>(source, under(POSITIONS)), (state) => new Group(source, state));
}

export function groupOf(stream: Collection, name: string): Group | undefined {
  const source = sourceIn(stream);
  const state = memberAt<GroupState>(source, sectionOf("group", name));
  return state && new Group(source, state);
}

/** Everything that the stream holds under a group's name. A change that was concurrent with XGROUP DESTROY can leave some behind. */
export function* partsOfGroup(stream: Collection, name: string): Iterable<{ readonly name: Buffer }> {
  for (const kind of ["group", "consumer", "late", "pending"] satisfies Kind[]) yield* sourceIn(stream).walk(under(sectionOf(kind, name)));
}

/** A view, like its collection: use it before the next write. */
export class Group {
  readonly state: GroupState;
  readonly #source: MemberSource;
  readonly #pending: string;

  constructor(source: MemberSource, state: GroupState) {
    this.state = state;
    this.#source = source;
    this.#pending = sectionOf("pending", state.group);
  }

  get consumerCount(): number {
    return this.#source.tally!(sectionOf("consumer", this.state.group));
  }

  /** In no particular order. */
  get consumers(): Iterable<Consumer> {
    return membersIn(this.#source, under(sectionOf("consumer", this.state.group)));
  }

  consumer(name: string): Consumer | undefined {
    return memberAt(this.#source, consumerName(this.state.group, name));
  }

  get late(): Iterable<Late> {
    return membersIn(this.#source, under(sectionOf("late", this.state.group)));
  }

  pendingCount(consumer?: string): number {
    return this.#source.tally!(tallyName(this.#pending, consumer === undefined ? undefined : scoreOfConsumer(consumer)));
  }

  pendingAt(id: StreamId): Pending | undefined {
    return memberAt(this.#source, this.#pending + recordName(id, ""));
  }

  /** By id. Both ids are included. */
  pending(consumer?: string, first = 0n, last = STREAM_ID_MAX): Iterable<Pending> {
    const prefix = (consumer === undefined ? "" : scoreChars(scoreOfConsumer(consumer))) + this.#pending;
    const from = prefix + recordName(first, "");
    const to = `${prefix}${recordName(last, "")}\0`;
    return first > last ? [] : membersIn(this.#source, { by: consumer === undefined ? "name" : "score", from, to, reverse: false });
  }

  get lastPending(): Pending | undefined {
    const [last] = membersIn<Pending>(this.#source, under(this.#pending, true));
    return last;
  }
}
