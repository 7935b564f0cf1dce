/** External versions as pure data: parsing, ordering, and what to publish. */
import test from "ava";
import { unquoteJson, readEntry, writeEntry } from "../../../../lib/net/mqtt/bridge/entry-text.ts";
import { receivedVersionOf, ReceivedVersions, markOf, type ReceivedVersion } from "../../../../lib/net/mqtt/bridge/received-versions.ts";
import { outgoingVersionOf } from "../../../../lib/net/mqtt/bridge/outgoing.ts";
import { compareClocks, joinClocks, type VectorClock } from "../../../../lib/net/mqtt/bridge/vector-clock.ts";

const clockOf = (counters: Readonly<Record<string, number>>): VectorClock =>
  new Map(Object.entries(counters).map(([node, counter]) => [node, BigInt(counter)]));

const read = (message: string) => {
  const result = readEntry(message, 77n);
  if (!result.ok) return result.problem;
  return result.entry.versions.map(({ valueText, clock, writtenNs, writer }) => [
    unquoteJson(valueText),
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
  test(`a message is parsed in the spelling ${spelling}`, (t) => {
    t.deepEqual(read(`{"Key":"hello","Versions":[${version}]}`), [["world", { n1: COUNTER }, "5", "n1"]]);
  });
}

test("a version without a clock is ordered by its timestamp", (t) => {
  t.deepEqual(read('{"Key":"k","Versions":[{"value":"a"},{"value":"b","timestamp":5,"writer_node_id":"n1"}]}'), [
    ["a", { "": "77" }, "0", ""],
    ["b", { n1: "5" }, "5", "n1"],
  ]);
});

test("a string that could be base64 is only decoded if it cannot be plain text", (t) => {
  const valueOf = (name: string, value: string) => {
    const entry = read(`{"key":"k","versions":[{"${name}":${JSON.stringify(value)},"vectorclock":{"n":1}}]}`) as unknown[][];
    return entry[0]![0];
  };
  for (const word of ["film", "test", "original", "City2000", "user1234", "", "A", "==", "ABCD"]) t.is(valueOf("Value", word), word);
  for (const text of ["foo", "hello", "grüße", '{"a":[1,2]}']) t.is(valueOf("Value", Buffer.from(text).toString("base64")), text);
  t.is(valueOf("value", "d29ybGQ="), "d29ybGQ=");
});

test("a written message can be parsed again", (t) => {
  const version = { valueText: '"a \\"text\\""', clock: clockOf({ concord: 7, "n 1": 2 }), writtenNs: 9n, writer: "concord" };
  const text = writeEntry({ key: 'k"', versions: [version] });
  t.deepEqual(read(text), [['a "text"', { concord: "7", "n 1": "2" }, "9", "concord"]]);
  t.deepEqual(Object.keys(JSON.parse(text) as object), ["Key", "Versions"]);
});

test("vector clocks: before, after, same and concurrent", (t) => {
  const order = (a: Record<string, number>, b: Record<string, number>) => compareClocks(clockOf(a), clockOf(b));
  t.deepEqual([order({ a: 1 }, { a: 2 }), order({ a: 2, b: 1 }, { a: 2 }), order({ a: 1 }, { a: 1, b: 0 })], ["before", "after", "same"]);
  t.is(order({ a: 1 }, { b: 1 }), "concurrent");
  t.deepEqual(joinClocks([clockOf({ a: 1, b: 2 }), clockOf({ a: 2, c: 1 })]), clockOf({ a: 2, b: 2, c: 1 }) as Map<string, bigint>);
});

const version = (text: string, clock: Readonly<Record<string, number>>): ReceivedVersion => ({ mark: markOf(text), clock: clockOf(clock) });

test("received versions: in any order and with repeats, only the versions that were not replaced remain", (t) => {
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
      const received = new ReceivedVersions([], () => undefined);
      const order = versions.map((_, i) => versions[(first + i * step) % versions.length]!);
      for (const each of [...order, ...order, ...versions]) received.record("k", each);
      t.deepEqual(
        received
          .of("k")
          .map(({ mark }) => mark)
          .sort(),
        left,
      );
    }
  }
});

test("received versions: keys that only Concord writes need no record, except for deletions and advanced clocks", (t) => {
  const received = new ReceivedVersions([], () => undefined);
  const hear = (text: string, clock: Record<string, number>, writtenNs: number) => {
    received.record("k", receivedVersionOf(text, clockOf(clock), BigInt(writtenNs)));
    return received.size;
  };
  t.deepEqual(
    [hear("a", { concord: 5 }, 5), hear("", { concord: 9 }, 9), hear("b", { concord: 10 }, 7), hear("c", { concord: 11 }, 11)],
    [0, 1, 1, 0],
  );
  t.deepEqual([hear("d", { n1: 1 }, 1), hear("e", { n1: 1, concord: 12 }, 12), hear("d", { n1: 1 }, 1)], [1, 1, 1]);
  t.deepEqual(
    received.of("k").map(({ mark }) => mark),
    [markOf("e")],
  );
});

test("an outgoing clock covers the replaced versions, but not the remaining siblings", (t) => {
  const held = (...texts: string[]) => ({
    held: texts.map((text, i) => ({ text, writtenNs: BigInt(10 + i), sibling: undefined as never })),
    text: texts.at(-1),
  });
  const outgoing = (key: Parameters<typeof outgoingVersionOf>[0], ...received: ReceivedVersion[]) => {
    const news = outgoingVersionOf(key, received, 99n);
    return news && [news.text, Object.fromEntries([...news.clock].map(([node, counter]) => [node, Number(counter)]))];
  };
  t.deepEqual(outgoing(held("ours")), ["ours", { concord: 10 }]);
  t.deepEqual(outgoing(held()), ["", { concord: 99 }]);
  t.is(outgoing(held("theirs"), version("theirs", { n1: 1 })), undefined);
  t.deepEqual(outgoing(held("ours"), version("theirs", { n1: 1 })), ["ours", { concord: 10, n1: 1 }]);
  t.deepEqual(outgoing(held("theirs", "ours"), version("theirs", { n1: 1 })), ["ours", { concord: 11 }]);
  t.deepEqual(outgoing(held("ours", "theirs"), version("theirs", { n1: 1 })), ["ours", { concord: 11 }], "also when theirs is shown");
  t.deepEqual(
    outgoing(held("b"), version("a", { n1: 1 }), version("b", { n2: 1 })),
    ["b", { concord: 10, n1: 1, n2: 1 }],
    "a conflict is settled",
  );
  t.deepEqual(
    outgoing(held("ours"), version("old", { concord: 50 })),
    ["ours", { concord: 51 }],
    "whatever the clocks of the machines say",
  );
  t.deepEqual(outgoing(held(), version("theirs", { n1: 3 })), ["", { concord: 99, n1: 3 }]);
});
