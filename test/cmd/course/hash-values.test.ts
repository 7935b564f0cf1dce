/** The test values of the hash formula in step 3 are those of a real node. */
import test from "ava";
import { contentHash, DEFAULT_DIGEST_KEY, Digest, storeHash } from "../../../lib/core/data/digest.ts";
import { readText } from "../../tidy/tree.ts";

test("each row of the course's test values has the sum and the hash of the pairs so far", (t) => {
  const page = readText("examples/build-your-own/3-ping-and-repair/README.md");
  const rows = [...page.matchAll(/^\| (?:none +\| +|`(.+?)` +\| `(.+?)` +)\| `(\w{32})` \| `(\w{40})` \|$/gm)];
  t.is(rows.length, 5);
  const sum = new Digest();
  for (const [count, [, key, value = "", digits, hash]] of rows.entries()) {
    if (key !== undefined) sum.add(contentHash(DEFAULT_DIGEST_KEY, Buffer.from(key).toString("latin1"), "", Buffer.from(value)));
    t.deepEqual([sum.toHex(), storeHash(sum, count)], [digits, hash]);
  }
});
