/** What a ping says about its sender's first copy (lib/cluster/maintenance/filling.ts). */
import type { ByteReader, ByteWriter } from "../data/bytes.ts";
import { ADDRESS_BYTES_MAX, MEMBERS_MAX } from "./member-gossip.ts";

/** A peer whose data a new node waits for. */
export interface AwaitedPeer {
  /** Empty if it is not known. */
  readonly id: string;
  readonly address: string;
}

export interface FillState {
  /** False from a start without data until the node has been filled. */
  readonly isFilled: boolean;
  readonly sources: readonly AwaitedPeer[];
}

export const FILLED: FillState = { isFilled: true, sources: [] };

/** Eight characters of up to two bytes. */
const ID_BYTES_MAX = 16;

export function writeFillState(writer: ByteWriter, { isFilled, sources }: FillState): void {
  const sent = sources.slice(0, MEMBERS_MAX);
  writer.uint8(isFilled ? 1 : 0);
  writer.varint(sent.length);
  for (const { id, address } of sent) {
    writer.text(id);
    writer.text(address);
  }
}

export function readFillState(reader: ByteReader): FillState {
  const readSource = () => ({ id: reader.text(ID_BYTES_MAX), address: reader.text(ADDRESS_BYTES_MAX) });
  return { isFilled: reader.uint8() === 1, sources: Array.from({ length: reader.varint(MEMBERS_MAX) }, readSource) };
}
