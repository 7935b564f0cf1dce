/** Versions of other stores as pure data: how they are spelled, what is newer, and what there is to tell them. */
import test from "ava";
import { lettersOf, readEntry, writeEntry } from "../../../../lib/net/mqtt/bridge/entry-text.ts";
import { heardOf, HeardVersions, markOf, type HeardVersion } from "../../../../lib/net/mqtt/bridge/received-versions.ts";
import { newsOf } from "../../../../lib/net/mqtt/bridge/outgoing.ts";
import { compareClocks, joinClocks, type VectorClock } from "../../../../lib/net/mqtt/bridge/vector-clock.ts";

const clockOf = (counters: Readonly<Record<string, number>>): VectorClock =>
  new Map(Object.entries(counters).map(([node, counter]) => [node, BigInt(counter)]));

const read = (message: string) => {
  const result = readEntry(message, 77n);
  if (!result.ok) return result.problem;
  return result.entry.versions.map(({ valueText, clock, writtenNs, writer }) => [
    lettersOf(valueText),
    Object.fromEntries([...clock].map(([node, counter]) => [node, String(counter)])),
    String(writtenNs),
    writer,
  ]);
};

const COUNTER = "18446744073709551615";

for (const [spelling, version] of Object.entries({
  "of Go with protocol buffers": `{"value":"world","vector_clock":{"entries":[{"node_id":"n1","counter":${COUNTER}}]},"timestamp":5,"writer_node_id":"n1"}`,
  "of Go without": `{"Value":"world","VectorClock":{"n1":${COUNTER}},"Timestamp":5,"WriterNodeID":"n1"}`,
  "of Go, the value as bytes": `{"Value":"d29ybGQ=","VectorClock":{"Entries":[{"NodeId":"n1","Counter":${COUNTER}}]},"Timestamp":5,"WriterNodeId":"n1"}`,
  "of protocol buffers as JSON": `{"value":"world","vectorClock":{"entries":[{"nodeId":"n1","counter":"${COUNTER}"}]},"timestamp":"5","writerNodeId":"n1"}`,
})) {
  test(`a message is read in the spelling ${spelling}`, (t) => {
    t.deepEqual(read(`{"Key":"hello","Versions":[${version}]}`), [["world", { n1: COUNTER }, "5", "n1"]]);
  });
}

test("a version without a clock counts by its time", (t) => {
  t.deepEqual(read('{"Key":"k","Versions":[{"value":"a"},{"value":"b","timestamp":5,"writer_node_id":"n1"}]}'), [
    ["a", { "": "77" }, "0", ""],
    ["b", { n1: "5" }, "5", "n1"],
  ]);
});

test("texts that could be base64 stay texts, unless nothing else makes sense", (t) => {
  const valueOf = (name: string, value: string) => {
    const entry = read(`{"key":"k","versions":[{"${name}":${JSON.stringify(value)},"vectorclock":{"n":1}}]}`) as unknown[][];
    return entry[0]![0];
  };
  for (const word of ["film", "test", "original", "City2000", "user1234", "", "A", "==", "ABCD"]) t.is(valueOf("Value", word), word);
  for (const text of ["foo", "hello", "grüße", '{"a":[1,2]}']) t.is(valueOf("Value", Buffer.from(text).toString("base64")), text);
  t.is(valueOf("value", "d29ybGQ="), "d29ybGQ=");
});

test("what is written can be read", (t) => {
  const version = { valueText: '"a \\"text\\""', clock: clockOf({ concord: 7, "n 1": 2 }), writtenNs: 9n, writer: "concord" };
  const text = writeEntry({ key: 'k"', versions: [version] });
  t.deepEqual(read(text), [['a "text"', { concord: "7", "n 1": "2" }, "9", "concord"]]);
  t.deepEqual(Object.keys(JSON.parse(text) as object), ["Key", "Versions"]);
});

test("vector clocks: before, after, the same and neither", (t) => {
  const order = (a: Record<string, number>, b: Record<string, number>) => compareClocks(clockOf(a), clockOf(b));
  t.deepEqual([order({ a: 1 }, { a: 2 }), order({ a: 2, b: 1 }, { a: 2 }), order({ a: 1 }, { a: 1, b: 0 })], ["before", "after", "same"]);
  t.is(order({ a: 1 }, { b: 1 }), "concurrent");
  t.deepEqual(joinClocks([clockOf({ a: 1, b: 2 }), clockOf({ a: 2, c: 1 })]), clockOf({ a: 2, b: 2, c: 1 }) as Map<string, bigint>);
});

const version = (text: string, clock: Readonly<Record<string, number>>): HeardVersion => ({ mark: markOf(text), clock: clockOf(clock) });

test("what was heard: in any order, and however often, the versions that nobody has replaced are left", (t) => {
  const versions = [
    version("a", { n1: 1 }),
    version("b", { n1: 2 }),
    version("c", { n2: 1 }),
    version("d", { n1: 2, n2: 1, n3: 1 }),
    version("e", { n2: 2 }),
  ];
  const left = [version("d", { n1: 2, n2: 1, n3: 1 }), version("e", { n2: 2 })].map(({ mark }) => mark).sort();
  for (let first = 0; first < versions.length; first++) {
    for (const step of [1, 2, 3, 4]) {
      const heard = new HeardVersions([], () => undefined);
      const order = versions.map((_, i) => versions[(first + i * step) % versions.length]!);
      for (const each of [...order, ...order, ...versions]) heard.hear("k", each);
      t.deepEqual(
        heard
          .of("k")
          .map(({ mark }) => mark)
          .sort(),
        left,
      );
    }
  }
});

test("what was heard: nothing is kept of what only nodes of Concord write, but for deletions and clocks that were pushed on", (t) => {
  const heard = new HeardVersions([], () => undefined);
  const hear = (text: string, clock: Record<string, number>, writtenNs: number) => {
    heard.hear("k", heardOf(text, clockOf(clock), BigInt(writtenNs)));
    return heard.size;
  };
  t.deepEqual(
    [hear("a", { concord: 5 }, 5), hear("", { concord: 9 }, 9), hear("b", { concord: 10 }, 7), hear("c", { concord: 11 }, 11)],
    [0, 1, 1, 0],
  );
  t.deepEqual([hear("d", { n1: 1 }, 1), hear("e", { n1: 1, concord: 12 }, 12), hear("d", { n1: 1 }, 1)], [1, 1, 1]);
  t.deepEqual(
    heard.of("k").map(({ mark }) => mark),
    [markOf("e")],
  );
});

test("news: the clock has seen what was replaced here, and not what is still beside it", (t) => {
  const held = (...texts: string[]) => ({
    held: texts.map((text, i) => ({ text, writtenNs: BigInt(10 + i), sibling: undefined as never })),
    text: texts.at(-1),
  });
  const tell = (key: Parameters<typeof newsOf>[0], ...heard: HeardVersion[]) => {
    const news = newsOf(key, heard, 99n);
    return news && [news.text, Object.fromEntries([...news.clock].map(([node, counter]) => [node, Number(counter)]))];
  };
  t.deepEqual(tell(held("ours")), ["ours", { concord: 10 }]);
  t.deepEqual(tell(held()), ["", { concord: 99 }]);
  t.is(tell(held("theirs"), version("theirs", { n1: 1 })), undefined);
  t.deepEqual(tell(held("ours"), version("theirs", { n1: 1 })), ["ours", { concord: 10, n1: 1 }]);
  t.deepEqual(tell(held("theirs", "ours"), version("theirs", { n1: 1 })), ["ours", { concord: 11 }]);
  t.deepEqual(tell(held("ours", "theirs"), version("theirs", { n1: 1 })), ["ours", { concord: 11 }], "also when theirs is shown");
  t.deepEqual(
    tell(held("b"), version("a", { n1: 1 }), version("b", { n2: 1 })),
    ["b", { concord: 10, n1: 1, n2: 1 }],
    "a conflict is settled",
  );
  t.deepEqual(tell(held("ours"), version("old", { concord: 50 })), ["ours", { concord: 51 }], "whatever the clocks of the machines say");
  t.deepEqual(tell(held(), version("theirs", { n1: 3 })), ["", { concord: 99, n1: 3 }]);
});
