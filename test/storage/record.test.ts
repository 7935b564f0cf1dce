/** The format of a stored record, which existing folders depend on. */
import { crc32 } from "node:zlib";
import test from "ava";
import * as fc from "fast-check";
import { DamagedRecordError } from "../../lib/core/rows/damaged.ts";
import { seal, unseal } from "../../lib/storage/lmdb/record.ts";
import { holds } from "../support/property.ts";

test("record: the format is stable", (t) => {
  t.is(seal("key", Buffer.from("value")).toString("hex"), "e6f355c676616c7565");
});

test("record: CRC-32 over the key's bytes and the value's, for values of any length", async (t) => {
  const key = fc.array(fc.nat(255), { minLength: 1, maxLength: 40 }).map((codes) => String.fromCharCode(...codes));
  await holds(
    t,
    fc.property(key, fc.uint8Array({ maxLength: 200 }), (name, value) => {
      const record = seal(name, value);
      t.is(record.readUInt32LE(0), crc32(Buffer.concat([Buffer.from(name, "latin1"), value])));
      t.deepEqual(Buffer.from(unseal(name, record)), Buffer.from(value));
    }),
  );
});

test("record: a checksum error names the key in readable form", (t) => {
  const error = t.throws(() => unseal("a\x00ü\n", Buffer.alloc(3)), { instanceOf: DamagedRecordError, code: "damaged" });
  t.is(error?.key, "a\x00ü\n");
  t.is(error?.message, 'the stored record of key "a\\u0000\\xfc\\n" is damaged: its checksum does not match its bytes');
  t.throws(() => unseal("k".repeat(100), Buffer.alloc(3)), { message: /"k{60}" \(and 40 more bytes\) is damaged/ });
});
