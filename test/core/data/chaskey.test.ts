/** Chaskey-12 against its published test vectors. Message i consists of the bytes 0 to i - 1. */
import test from "ava";
import { Chaskey } from "../../../lib/core/data/chaskey.ts";

const KEY = Buffer.from(Uint32Array.of(0x833d3433, 0x009f389f, 0x2398e64f, 0x417acf39).buffer);

const VECTORS: Readonly<Record<number, readonly number[]>> = {
  0: [0x43cb1f41, 0x51eba0c2, 0xff0a8ac3, 0x7ee3f642],
  1: [0xf9ac2067, 0x9c35a846, 0x441aad3d, 0x777b7330],
  12: [0xc040258c, 0xf25392c0, 0x9f6b5dc0, 0x35c3d638],
  15: [0x03cfb44b, 0x283c8163, 0xfca71448, 0xc40a0aea],
  16: [0x5dd0e2a9, 0xfb5eac8c, 0x633a392e, 0x500c36f3],
  17: [0x8b5f6d5a, 0x202314f6, 0x22092368, 0x9639e606],
  32: [0x77962784, 0x07c647fa, 0xdd752c0f, 0xd2f5a799],
  63: [0x2dd072e1, 0x42b89efe, 0xfb26b615, 0x049aa451],
};

test("matches the test vectors for messages that end before, at and after a block boundary", (t) => {
  const chaskey = new Chaskey(KEY);
  const bytes = Uint8Array.from({ length: 64 }, (_, i) => i);
  for (const [length, expected] of Object.entries(VECTORS)) {
    chaskey.hash(bytes, Number(length));
    t.deepEqual([...chaskey.lanes], expected, `${length} bytes`);
    chaskey.hash(bytes.slice(0, Number(length)));
    t.deepEqual([...chaskey.lanes], expected, `${length} bytes of their own`);
  }
});

test("hashing three words equals hashing their twelve bytes", (t) => {
  const chaskey = new Chaskey(KEY);
  chaskey.hashWords(0x03020100, 0x07060504, 0x0b0a0908);
  t.deepEqual([...chaskey.lanes], VECTORS[12]);
});
