/**
 * Additional fields of messages, which nodes of the first release do not know.
 *
 * A message with such fields has version 3 instead of 2. The fields are a list: number, length, content. Whoever does not know a number
 * skips it. So a new field takes one line in FIELDS and one in Extras. The number of a field never changes its meaning, and every node
 * must manage without each of them, since older ones do not send it.
 *
 * Nodes of the first release refuse version 3. So the fields are left out until a peer has shown that it can read them
 * (transport/http.ts).
 */
import { ByteReader, ByteWriter, malformed } from "../data/bytes.ts";
import { readTime, writeTime, type ToldTime } from "../time/time-report.ts";
import { readCluster, readMembers, writeCluster, writeMembers, type ToldCluster, type ToldMembers } from "./member-gossip.ts";

export interface Extras {
  /** Of a ping: eight random bytes, one a character, drawn when the node's data folder was made: what it is known by for good. */
  readonly id?: string | undefined;
  /** Of a ping: the sender had taken the receiver for down, or did not know it. What differs is missing there, and not on its way. */
  readonly hasJustMet?: boolean | undefined;
  /** Of a ping: what time it is at the sender. */
  readonly time?: ToldTime | undefined;
  /** Of a ping: the sender can read messages up to this number (message.ts). Without it: those of the first release, up to 7. */
  readonly reads?: number | undefined;
  /** Of a pong: the sender accepts counters as deltas in pushes (policy/counter-delta.ts). */
  readonly takesDeltas?: boolean | undefined;
  /** Of a ping: which cluster the sender belongs to. */
  readonly cluster?: ToldCluster | undefined;
  /** Of a ping: whom the sender takes for members of it. */
  readonly members?: ToldMembers | undefined;
  /** Of the last page of a repair: dots that the sender has seen and that are not live, by its books (tally.ts). */
  readonly gone?: number | undefined;
  /** Of a ping, and of the last page of a repair: the sender has frozen its data under this mark (cluster/repair/handoff.ts). */
  readonly mark?: string | undefined;
  /** Of a ping: the marks of other nodes whose frozen data the sender holds durably. */
  readonly receipts?: readonly string[] | undefined;
}

export const RECEIPTS_MAX = 256;

/** The header by which an answer with extras is asked for in a frame that has none. */
export const EXTRAS_HEADER = "concord-extras";

interface Field<T> {
  readonly number: number;
  write(writer: ByteWriter, value: T): void;
  read(reader: ByteReader): T;
}

const FIELDS: { readonly [Name in keyof Extras]-?: Field<NonNullable<Extras[Name]>> } = {
  id: { number: 1, write: (writer, id) => writer.fixedChars(id), read: (reader) => reader.fixedChars(8) },
  hasJustMet: { number: 4, write: (writer, is) => writer.uint8(is ? 1 : 0), read: (reader) => reader.uint8() === 1 },
  time: { number: 8, write: writeTime, read: readTime },
  reads: { number: 16, write: (writer, reads) => writer.uint8(reads), read: (reader) => reader.uint8() },
  takesDeltas: { number: 17, write: (writer, takes) => writer.uint8(takes ? 1 : 0), read: (reader) => reader.uint8() === 1 },
  cluster: { number: 32, write: writeCluster, read: readCluster },
  members: { number: 33, write: writeMembers, read: readMembers },
  gone: { number: 2, write: (writer, gone) => writer.varint(gone), read: (reader) => reader.varint(Number.MAX_SAFE_INTEGER) },
  mark: { number: 48, write: (writer, mark) => writer.fixedChars(mark), read: (reader) => reader.fixedChars(8) },
  receipts: {
    number: 49,
    write(writer, marks) {
      writer.varint(marks.length);
      for (const mark of marks) writer.fixedChars(mark);
    },
    read: (reader) => Array.from({ length: reader.varint(RECEIPTS_MAX) }, () => reader.fixedChars(8)),
  },
};

const BY_NUMBER = new Map(Object.entries(FIELDS).map(([name, field]) => [field.number, { name, field }]));

/** More fields than these are malformed; nobody needs as many. */
const FIELDS_MAX = 64;

export function writeExtras(writer: ByteWriter, extras: Extras): void {
  const told = Object.entries(extras).filter(([, value]) => value !== undefined);
  writer.varint(told.length);
  for (const [name, value] of told) {
    const field = FIELDS[name as keyof Extras] as Field<unknown>;
    const bytes = new ByteWriter(16);
    field.write(bytes, value);
    writer.varint(field.number);
    writer.bytes(bytes.view());
  }
}

/** Throws `malformed`. */
export function readExtras(reader: ByteReader): Extras {
  const extras: Record<string, unknown> = {};
  const count = reader.varint(FIELDS_MAX);
  for (let i = 0; i < count; i++) {
    const known = BY_NUMBER.get(reader.varint(Number.MAX_SAFE_INTEGER));
    const bytes = new ByteReader(reader.bytes(reader.left));
    if (known === undefined) continue;
    if (extras[known.name] !== undefined) throw malformed("the same field twice");
    extras[known.name] = known.field.read(bytes);
    bytes.end();
  }
  return extras;
}
