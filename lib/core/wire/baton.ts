/** The right to continue a writer, on its way to one process (lib/cluster/replica/batons.ts). */
import type { ByteReader, ByteWriter } from "../data/bytes.ts";
import { readDot, writeDot } from "../data/codec.ts";
import type { Dot } from "../data/dot.ts";

export interface Baton {
  /** The last dot that the writer has issued. */
  readonly last: Dot;
  /** A short hash of the values and the context that the writer's node had when it stopped. */
  readonly state: string;
  /** The instance of the only process that may take it. */
  readonly to: string;
  /** Rises with each stop of the writer's node. */
  readonly pass: number;
}

export function writeBaton(writer: ByteWriter, { last, state, to, pass }: Baton): void {
  writeDot(writer, last);
  writer.fixedChars(state);
  writer.fixedChars(to);
  writer.varint(pass);
}

export function readBaton(reader: ByteReader): Baton {
  return { last: readDot(reader), state: reader.fixedChars(8), to: reader.fixedChars(8), pass: reader.varint(Number.MAX_SAFE_INTEGER) };
}
