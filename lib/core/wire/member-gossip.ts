/**
 * What nodes tell each other of who belongs together: in each ping and pong a few bytes on the cluster and a hash of the list of members, and
 * the list itself when the hashes differ. And what a node keeps of it for its next start.
 */
import { malformed, type ByteReader, type ByteWriter } from "../data/bytes.ts";
import { NAME_BYTES_MAX } from "../data/codec.ts";
import { formatIncarnation, incarnationIn } from "../data/dot.ts";

/**
 * `here`: it belongs to the cluster, whether it is up or not. `replaced`: another node answers in its place, as one without a data folder does after each
 * start. `forgotten`: somebody has said that it will not come back. `left`: it went in order.
 */
export type Belongs = "here" | "replaced" | "forgotten" | "left";

/** One row of the list. */
export interface ToldMember {
  /** The lasting id. */
  readonly id: string;
  readonly name: string;
  /** What the node drew at its last start. */
  readonly instance: string;
  /** The higher one counts. Only the node itself raises it: at each start, and when others say wrongly that it is gone. */
  readonly version: number;
  readonly belongs: Belongs;
  /** It was told to join, so it stays on the list however long it is away. Others come from lists of addresses that people change. */
  readonly hasJoined: boolean;
  /** Where it may be reached. The first one it has told itself. */
  readonly addresses: readonly string[];
}

export interface ToldMembers {
  /** Of those that are here. */
  readonly hash: string;
  readonly list?: readonly ToldMember[] | undefined;
  /** For a receiver that has the same list. */
  readonly hearsay?: ToldHearsay | undefined;
}

/** Who is up, as the sender has heard (peers/hearsay.ts). Members are named by their places in the order of ids. */
export interface ToldHearsay {
  /** For each member how many seconds ago anybody has heard it. */
  readonly ages: Uint8Array;
  /** Who does not answer somebody, and for how many seconds. `isSure`: its machine has said that the process is gone. */
  readonly missed: readonly { readonly at: number; readonly isSure: boolean; readonly age: number }[];
}

export interface ToldCluster {
  /** The cluster's id, or several after clusters were merged. Empty until the node has founded or joined one. */
  readonly ids: readonly string[];
  /** From `--cluster`; "" without it. */
  readonly name: string;
  /** A configured peer has not answered yet, and may know the cluster. */
  readonly isWaiting: boolean;
  /** The node started without an id, and no other node shares the one that it has drawn since. */
  readonly isAlone: boolean;
  /** Nothing was ever written to its store. */
  readonly isNew: boolean;
  /** The receiver is in the sender's `--peers` or `--join`. */
  readonly listsYou: boolean;
  /** The receiver is on the sender's member list. */
  readonly knowsYou: boolean;
  /** The receiver's address belongs to a current member of the sender's cluster. */
  readonly knowsYourAddress: boolean;
  /** The node has `--join` and no id, and its target has not answered yet. 0.2.0 neither sends nor reads this. */
  readonly isJoining: boolean;
}

/** A row as it is kept. */
export interface KeptMember extends ToldMember {
  /** When it was heard that the member has gone, by this machine's clock; 0 for one that is here. */
  readonly goneMs: number;
}

export interface KeptCluster {
  readonly ids: readonly string[];
  readonly isAlone: boolean;
  /** The last `--cluster` that the folder ran under, or "". Undefined in a folder of 0.2.0, which did not record it. */
  readonly name?: string | undefined;
}

/** What a next start should know of the others. */
export interface Remembered {
  readonly cluster: KeptCluster;
  readonly members: readonly KeptMember[];
}

/** More than a node talks to. */
export const MEMBERS_MAX = 256;

/** With those that have gone. */
const LIST_MAX = 1_024;
export const ADDRESSES_MAX = 4;
export const CLUSTER_IDS_MAX = 16;

const ADDRESS_BYTES_MAX = 1_024;
/** Of two that say something else of the same version, the later one counts. */
export const BELONGS: readonly Belongs[] = ["here", "replaced", "forgotten", "left"];

export function writeMembers(writer: ByteWriter, { hash, list, hearsay }: ToldMembers): void {
  writer.fixedChars(hash);
  writer.varint(list?.length ?? 0);
  for (const { id, name, instance, version, belongs, hasJoined, addresses } of list ?? []) {
    writer.fixedChars(id);
    writer.fixedChars(instance);
    writer.text(name);
    writer.varint(version);
    writer.uint8(BELONGS.indexOf(belongs) + (hasJoined ? BELONGS.length : 0));
    writer.varint(addresses.length);
    for (const address of addresses) writer.text(address);
  }
  if (hearsay === undefined) return;
  writer.bytes(hearsay.ages);
  writer.varint(hearsay.missed.length);
  for (const { at, isSure, age } of hearsay.missed) {
    writer.varint(2 * at + (isSure ? 1 : 0));
    writer.uint8(age);
  }
}

/** Throws `malformed`. */
export function readMembers(reader: ByteReader): ToldMembers {
  const hash = reader.fixedChars(8);
  const count = reader.varint(LIST_MAX);
  const list = Array.from({ length: count }, () => readMember(reader));
  return { hash, ...(count > 0 && { list }), ...(reader.left > 0 && { hearsay: readHearsay(reader) }) };
}

function readHearsay(reader: ByteReader): ToldHearsay {
  const ages = Uint8Array.from(reader.bytes(MEMBERS_MAX));
  const missed = Array.from({ length: reader.varint(MEMBERS_MAX) }, () => {
    const said = reader.varint(2 * MEMBERS_MAX);
    return { at: Math.floor(said / 2), isSure: said % 2 === 1, age: reader.uint8() };
  });
  return { ages, missed };
}

function readMember(reader: ByteReader): ToldMember {
  const [id, instance, name] = [reader.fixedChars(8), reader.fixedChars(8), reader.text(NAME_BYTES_MAX)];
  const version = reader.varint(Number.MAX_SAFE_INTEGER);
  const state = reader.uint8();
  const belongs = BELONGS[state % BELONGS.length]!;
  if (state >= 2 * BELONGS.length) throw malformed("a member in an unknown state");
  const addresses = Array.from({ length: reader.varint(ADDRESSES_MAX) }, () => reader.text(ADDRESS_BYTES_MAX));
  return { id, name, instance, version, belongs, hasJoined: state >= BELONGS.length, addresses };
}

type Flags = [boolean, boolean, boolean, boolean, boolean, boolean, boolean];
const FLAGS = ["isWaiting", "isAlone", "isNew", "listsYou", "knowsYou", "knowsYourAddress", "isJoining"] as const;

export function writeCluster(writer: ByteWriter, cluster: ToldCluster): void {
  writer.varint(cluster.ids.length);
  for (const id of cluster.ids) writer.fixedChars(id);
  writer.text(cluster.name);
  writer.uint8(FLAGS.reduce((bits, flag, at) => bits | (cluster[flag] ? 1 << at : 0), 0));
}

/** Throws `malformed`. */
export function readCluster(reader: ByteReader): ToldCluster {
  const ids = Array.from({ length: reader.varint(CLUSTER_IDS_MAX) }, () => reader.fixedChars(8));
  const name = reader.text(NAME_BYTES_MAX);
  const bits = reader.uint8();
  const [isWaiting, isAlone, isNew, listsYou, knowsYou, knowsYourAddress, isJoining] = FLAGS.map(
    (_, at) => (bits & (1 << at)) !== 0,
  ) as Flags;
  return { ids, name, isWaiting, isAlone, isNew, listsYou, knowsYou, knowsYourAddress, isJoining };
}

/** A few lines that a person can read as well. */
export function encodeRemembered({ cluster, members }: Remembered): string {
  const rows = members.map((row) => JSON.stringify({ ...row, id: formatIncarnation(row.id), instance: formatIncarnation(row.instance) }));
  return `{"cluster":${JSON.stringify({ ...cluster, ids: cluster.ids.map(formatIncarnation) })},"members":[${rows.length === 0 ? "" : `\n${rows.join(",\n")}\n`}]}\n`;
}

/** Undefined for what is not that: then the node gets to know the others anew, from those that it is told of. */
export function decodeRemembered(text: string): Remembered | undefined {
  try {
    const { cluster, members } = JSON.parse(text) as Remembered;
    const rows = members.slice(0, LIST_MAX).map((row): KeptMember => {
      const { name, version, belongs, hasJoined, addresses, goneMs } = row;
      const isWhole = typeof name === "string" && Number.isSafeInteger(version) && BELONGS.includes(belongs) && Number.isFinite(goneMs);
      if (!isWhole || !addresses.every((address) => typeof address === "string")) throw malformed("a member");
      return {
        id: charsOf(row.id),
        instance: charsOf(row.instance),
        name,
        version,
        belongs,
        hasJoined: hasJoined === true,
        addresses,
        goneMs,
      };
    });
    const ids = cluster.ids.slice(0, CLUSTER_IDS_MAX).map(charsOf);
    const named = typeof cluster.name === "string" ? { name: cluster.name } : {};
    return { cluster: { ids, isAlone: cluster.isAlone === true, ...named }, members: rows };
  } catch {
    return undefined;
  }
}

/** Throws `malformed`. */
function charsOf(hex: string): string {
  if (!/^[0-9a-f]{16}$/.test(hex)) throw malformed("an id");
  return incarnationIn(hex);
}
