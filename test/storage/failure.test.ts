/** System errors become messages that name the cause and the fix. */
import { constants, tmpdir } from "node:os";
import test from "ava";
import { ConcordError } from "../../lib/core/errors.ts";
import { storageError } from "../../lib/storage/failure.ts";
import { including } from "../support/explained.ts";

const failed = (code: number | string): Error => Object.assign(new Error("as the system says"), { code });

for (const [code, expected] of [
  [constants.errno.ENOSPC, "disk-full"],
  [constants.errno.EDQUOT, "disk-full"],
  [constants.errno.EFBIG, "disk-full"],
  ["ENOSPC", "disk-full"],
  [-30_792, "disk-full"],
  [-30_796, "damaged"],
  [-30_793, "damaged"],
  [constants.errno.EIO, "storage-failed"],
  ["EACCES", "storage-failed"],
] as const) {
  test(`failure: ${code} is ${expected}, with the folder, the cause and the fix`, (t) => {
    const cause = failed(code);
    const error = storageError(tmpdir(), cause);
    t.is(error.code, expected);
    t.is(error.cause, cause);
    t.true(...including(error.message, tmpdir()));
    t.regex(error.message, /\(as the system says\): \w+/);
  });
}

test("failure: a ConcordError passes through, and any other error is converted", (t) => {
  const own = new ConcordError("locked", "as it is");
  t.is(storageError("/data", own), own);
  t.is(storageError("/data", "a string").code, "storage-failed");
  t.is(storageError("/data", undefined).code, "storage-failed");
});
