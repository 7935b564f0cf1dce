/**
 * The decoded members of pages that clients read again and again, such as a profile or a top ten.
 *
 * No write has to invalidate a page. It is kept with its collection's sum of dots, and a dot names one write, so equal sums mean equal
 * members. Only damage breaks that, which is why a scrub clears all pages.
 */
import type { Hash128 } from "../../data/digest.ts";
import { NO_BYTES, type Held } from "../source.ts";

/** The first members of a walk. */
export interface KeptPage {
  readonly members: readonly Held[];
  /** The walk has no others. */
  readonly isLast: boolean;
}

interface Slot {
  readonly sum: Hash128;
  /** Undefined after the first read. */
  readonly page: KeptPage | undefined;
  readonly bytes: number;
}

export const KEPT_MEMBERS_MAX = 1_024;
/** The names and values of one page. */
export const KEPT_BYTES_MAX = 256 * 1024;

/** There are two generations. When the young one is full, the old one is dropped. */
const GENERATION_BYTES = 16 * 1024 * 1024;

/** The objects of one member, or of one slot. */
const OBJECT_BYTES = 512;

export class KeptPages {
  #young = new Map<string, Slot>();
  #old = new Map<string, Slot>();
  #youngBytes = 0;

  /** Undefined at the first read, because most pages get no second one. `walk` returns undefined if the collection no longer has this sum. */
  get(name: string, sum: Hash128, wanted: number, walk: () => Iterable<Held> | undefined): KeptPage | undefined {
    const young = this.#young.get(name);
    const slot = young ?? this.#old.get(name);
    if (slot?.sum === sum && slot.page !== undefined) {
      if (young === undefined) this.#add(name, slot);
      return slot.page;
    }
    const members = slot?.sum === sum ? walk() : undefined;
    const page = members && pageOf(members, wanted);
    // A member's id is cut from the key of its row, and keeps all of that in memory.
    const overhead = OBJECT_BYTES + name.length;
    const bytes = (page?.members ?? []).reduce((total, member) => total + overhead + 3 * bytesOf(member), overhead);
    this.#add(name, { sum, page, bytes });
    return page;
  }

  clear(): void {
    this.#young.clear();
    this.#old.clear();
    this.#youngBytes = 0;
  }

  #add(name: string, slot: Slot): void {
    if (this.#youngBytes + slot.bytes > GENERATION_BYTES) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
    }
    this.#young.set(name, slot);
    this.#youngBytes += slot.bytes;
  }
}

function bytesOf({ name, value }: Held): number {
  return name.length + value.length;
}

function pageOf(walk: Iterable<Held>, wanted: number): KeptPage {
  const members: Held[] = [];
  let bytes = 0;
  for (const member of walk) {
    if (member.mayChange === true || bytes + bytesOf(member) > KEPT_BYTES_MAX)
      return { members: withOwnBytes(members, bytes), isLast: false };
    bytes += bytesOf(member);
    if (members.push(member) === wanted) break;
  }
  return { members: withOwnBytes(members, bytes), isLast: members.length < wanted };
}

/** Each view of Node's buffer pool would keep a whole slab in memory. */
function withOwnBytes(members: readonly Held[], bytes: number): Held[] {
  const memory = Buffer.allocUnsafeSlow(bytes);
  let end = 0;
  const copyOf = (part: Buffer): Buffer => {
    const start = end;
    end += part.copy(memory, start);
    return start === end ? NO_BYTES : memory.subarray(start, end);
  };
  return members.map((member) => ({ ...member, name: copyOf(member.name), value: copyOf(member.value) }));
}
