/** What a ping says about its sender's first copy (lib/cluster/maintenance/filling.ts). */
import type { ByteReader, ByteWriter } from "../data/bytes.ts";
import { ADDRESS_BYTES_MAX, MEMBERS_MAX } from "./member-gossip.ts";

/** A peer whose data a new node waits for. */
export interface AwaitedPeer {
  /** Empty for a node of 0.1.0. */
  readonly id: string;
  readonly address: string;
}

export interface Wholeness {
  /** False from a start without data until the node has been filled. */
  readonly isWhole: boolean;
  readonly sources: readonly AwaitedPeer[];
}

export const WHOLE: Wholeness = { isWhole: true, sources: [] };

/** Eight characters of up to two bytes. */
const ID_BYTES_MAX = 16;

export function writeWholeness(writer: ByteWriter, { isWhole, sources }: Wholeness): void {
  const sent = sources.slice(0, MEMBERS_MAX);
  writer.uint8(isWhole ? 1 : 0);
  writer.varint(sent.length);
  for (const { id, address } of sent) {
    writer.text(id);
    writer.text(address);
  }
}

export function readWholeness(reader: ByteReader): Wholeness {
  const readSource = () => ({ id: reader.text(ID_BYTES_MAX), address: reader.text(ADDRESS_BYTES_MAX) });
  return { isWhole: reader.uint8() === 1, sources: Array.from({ length: reader.varint(MEMBERS_MAX) }, readSource) };
}
