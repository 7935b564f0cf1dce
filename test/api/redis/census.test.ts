/** The work that INFO's count of the keys takes. */
import test, { type ExecutionContext } from "ava";
import { Census } from "../../../lib/api/redis/census.ts";
import { databasePrefix } from "../../../lib/core/data/reserved-keys.ts";
import { createDrivenNode } from "../../support/driven-nodes.ts";

async function startCensus(t: ExecutionContext) {
  const { kv } = await createDrivenNode("a");
  const work = { pages: 0, counts: 0 };
  const list: typeof kv.list = (options) => {
    work.pages++;
    return kv.list(options);
  };
  const count: typeof kv.count = (options) => {
    work.counts++;
    return kv.count(options);
  };
  const stopping = new AbortController();
  t.teardown(() => stopping.abort());
  const put = (key: string) => kv.write([{ key, value: Buffer.from("1") }]);
  return { census: new Census({ ...kv, list, count }, stopping.signal), work, put };
}

test("requests share a count, and each sees the writes before it", async (t) => {
  const { census, work, put } = await startCensus(t);
  await put("a");
  const answers = await Promise.all(Array.from({ length: 50 }, () => census.count()));
  t.deepEqual([new Set(answers.map((counts) => counts[0]!.keys)), work.pages], [new Set([1]), 1]);
  const earlier = census.count();
  await put("b");
  t.is((await census.count())[0]!.keys, 2);
  await earlier;
});

test("the other databases are counted one by one only if they have keys", async (t) => {
  const { census, work, put } = await startCensus(t);
  await put("a");
  await census.count();
  t.is(work.counts, 1);
  await put(`${databasePrefix(15)}a`);
  t.is((await census.count()).map(({ keys }) => keys).join(""), "1000000000000001");
});
