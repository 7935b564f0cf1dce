/** The data behind the page of `concord up`, without processes: the timeline and the short names of dots. */
import test from "ava";
import { createLetters } from "../../cmd/commands/up/letters.ts";
import { createTimeline, type Change, type ClusterView, type NodeView } from "../../cmd/commands/up/timeline.ts";

const node = (name: string): NodeView => {
  return { name, api: `${name}/`, url: "", state: "up", ours: true, folder: undefined, letter: name };
};
const initial: ClusterView = { nodes: [node("a"), node("b")], wires: { "a-b": { cut: false } } };

interface StreamEvent {
  readonly event: string;
  readonly data: { readonly state?: ClusterView; readonly change?: Change; readonly n?: number };
}

function readAll(text: string): StreamEvent[] {
  return text.split("\n\n").flatMap((block) => {
    const [, event = ""] = /^event: (.*)$/m.exec(block) ?? [];
    const [, data = ""] = /^data: (.*)$/m.exec(block) ?? [];
    return data === "" ? [] : [{ event, data: JSON.parse(data) as StreamEvent["data"] }];
  });
}

/** Applies the changes the way the page does. */
function fold(events: readonly StreamEvent[]): ClusterView {
  let state = events[0]!.data.state!;
  for (const { data } of events.slice(1)) {
    const { nodes = {}, wires = {} } = data.change ?? {};
    state = { nodes: state.nodes.map((one) => ({ ...one, ...nodes[one.name] })), wires: { ...state.wires, ...wires } };
  }
  return state;
}

test("replaying the retained events from the first state gives the current state, even after old events are dropped", (t) => {
  const timeline = createTimeline(initial);
  for (let n = 0; n < 5_000; n++) {
    if (n % 3 === 0) timeline.add({ name: "ping", data: { n }, isQuiet: true });
    else if (n % 3 === 1) timeline.add({ name: "store", data: { n }, change: { nodes: { [n % 2 === 0 ? "a" : "b"]: { keys: n } } } });
    else timeline.add({ name: "wire", data: { n }, change: { wires: { "a-b": { cut: n % 2 === 0 } } } });
  }
  const events = readAll(timeline.begin());
  t.is(events[0]!.event, "begin");
  t.deepEqual(fold(events), JSON.parse(JSON.stringify(timeline.now)));
  t.is(events.length, 2_001);
  t.is(events.filter(({ event }) => event === "ping").length, 30, "quiet pings are dropped first");
  const numbers = events.slice(1).map(({ data }) => data.n!);
  t.deepEqual(
    numbers,
    [...numbers].sort((a, b) => a - b),
  );
});

test("a reader resumes after its last event id, and an unknown id is reported", (t) => {
  const timeline = createTimeline(initial);
  const add = (n: number): void => timeline.add({ name: "store", data: { n }, change: { nodes: { a: { keys: n } } } });
  add(1);
  const { lastId } = timeline.log;
  const received: number[] = [];
  const stop = timeline.log.listen(({ number }) => received.push(number));
  add(2);
  stop();
  add(3);
  t.deepEqual(
    timeline.log.since(lastId)?.map(({ number }) => number),
    [2, 3],
  );
  t.deepEqual(received, [2]);
  t.deepEqual(timeline.log.since(timeline.log.lastId), []);
  for (const id of ["", "x", "other-1", `${lastId}9`]) t.is(timeline.log.since(id), undefined, id);
  timeline.forget();
  t.is(timeline.log.since(lastId), undefined);
  t.is(fold(readAll(timeline.begin())).nodes[0]!.keys, 3);
});

test("each node has a letter, gets a new one after a restart, and unknown identities get the next free letter", (t) => {
  const letters = createLetters(["node1", "node2"]);
  t.is(letters.nameDot("old:7"), "c7");
  letters.bind("node1", "x");
  t.deepEqual([letters.of("node1"), letters.of("node2"), letters.nameDot("x:1")], ["a", "b", "a1"]);
  letters.renew("node2");
  t.is(letters.of("node2"), "b", "it has not written yet");
  letters.renew("node1");
  letters.bind("node1", "y");
  t.is(letters.nameSeen({ old: "2", y: "1-3,5", x: "1-9" }), "a1–9 c2 d1–3 d5");
  t.is(letters.nameSeen({ older: "1-100", x: "1" }), "a1 …", "an identity without live values has no letter");
  for (let n = 0; n < 30; n++) letters.nameDot(`z${n}:1`);
  t.is(letters.nameDot("last:1"), "ai1");
});
