/** Holder queries go to every peer that is up, skip peers that do not respond, and ignore unrelated responses. */
import test from "ava";
import { encodeSiblings } from "../../../lib/core/data/codec.ts";
import type { Dot } from "../../../lib/core/data/dot.ts";
import type { ReadAnswer } from "../../../lib/core/wire/message.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import { keyToBytes } from "../../../lib/core/data/layout.ts";
import { HolderQueries } from "../../../lib/cluster/replica/reads.ts";
import { at, START_MS } from "../../support/deterministic.ts";
import { json, openTestStore } from "../../support/stores.ts";

const KEY = keyToBytes("k");

async function record(): Promise<{ record: Uint8Array; dot: Dot }> {
  const { store } = await openTestStore("b");
  const { dot } = store.put(KEY, json("1"), START_MS);
  return { record: encodeSiblings(store.read(KEY)), dot };
}

function createQueries(): { queries: HolderQueries; begin: (...peers: string[]) => Output[] } {
  let exchange = 0;
  const queries = new HolderQueries(() => ++exchange);
  return { queries, begin: (...peers) => queries.begin({ type: "holders", ticket: 7, key: KEY }, [], peers, 2_000) };
}

function answer(exchange: number, bytes: Uint8Array = new Uint8Array(0), key = KEY): ReadAnswer {
  return { kind: "read-answer", exchange, entry: { key, record: bytes, gone: [] } };
}

test("each peer is queried once, and the query ends with the last response", async (t) => {
  const { queries, begin } = createQueries();
  const { record: held, dot } = await record();
  t.deepEqual(
    begin("b", "c").map((output) => output.type === "send" && [output.to, output.message]),
    [
      ["b", { kind: "read-request", exchange: 1, key: KEY, held: [] }],
      ["c", { kind: "read-request", exchange: 2, key: KEY, held: [] }],
    ],
  );
  t.deepEqual(queries.onAnswer("b", answer(1, held)), []);
  const result = {
    ok: true,
    dots: [],
    copies: 3,
    held: [
      { peer: "b", dots: [dot], memberSum: undefined },
      { peer: "c", dots: [], memberSum: undefined },
    ],
  } as const;
  t.deepEqual(queries.onAnswer("c", answer(2)), [{ type: "answer-client", ticket: 7, result }]);
  t.is(queries.waitingCount, 0);
});

test("failed and silent peers are omitted, and late responses are ignored", (t) => {
  const { queries, begin } = createQueries();
  begin("b", "c", "d");
  t.deepEqual(queries.onAnswer("d", answer(3)), []);
  t.deepEqual(queries.onPeerFailed("c"), []);
  t.deepEqual(queries.onTick(at(1_999)), []);
  const result = { ok: true, dots: [], copies: 2, held: [{ peer: "d", dots: [], memberSum: undefined }] } as const;
  t.deepEqual(queries.onTick(at(2_000)), [{ type: "answer-client", ticket: 7, result }]);
  t.is(queries.onAnswer("b", answer(1)), undefined);
});

test("a response with the wrong peer, exchange or key is ignored, and a query without peers ends at once", (t) => {
  const { queries, begin } = createQueries();
  begin("b");
  t.is(queries.onAnswer("c", answer(1)), undefined);
  t.is(queries.onAnswer("b", answer(2)), undefined);
  t.is(queries.onAnswer("b", answer(1, undefined, keyToBytes("other"))), undefined);
  t.is(queries.waitingCount, 1);
  const alone = createQueries();
  t.deepEqual(alone.begin(), [{ type: "answer-client", ticket: 7, result: { ok: true, dots: [], copies: 1, held: [] } }]);
});
