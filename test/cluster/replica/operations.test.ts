/** The operations of one request are validated together, and each is applied to the result of the previous ones. */
import test from "ava";
import { ConcordError } from "../../../lib/core/errors.ts";
import { applyOperation, checkOperations } from "../../../lib/cluster/replica/operations.ts";
import { atOnce } from "../../../lib/core/steps.ts";
import type { Operation } from "../../../lib/cluster/replica/replica.ts";
import { START_MS } from "../../support/deterministic.ts";
import { json, openTestStore } from "../../support/stores.ts";

const put = (key: string, text: string): Operation => ({ key, write: json(text) });

test("a key changed by several operations of a batch holds only the last value", async (t) => {
  const { store } = await openTestStore("a");
  store.put("k", json("0"), START_MS);
  const operations = [put("k", "1"), put("l", "1"), { key: "k", write: undefined }, put("k", "2"), put("k", "3")];
  const met = atOnce(checkOperations(store, operations, START_MS));
  if (met instanceof ConcordError) throw met;
  for (const [i, operation] of operations.entries()) atOnce(applyOperation(store, operation, START_MS, met[i]));
  const valuesOf = (key: string) => store.read(key).map(({ value }) => Buffer.from(value).toString());
  t.deepEqual([valuesOf("k"), valuesOf("l"), store.count, store.keyCount], [["3"], ["1"], 2, 2]);
});
