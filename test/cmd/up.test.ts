/** What the page of `concord up` is told, without processes: the story with its states, and the short names of writes. */
import test from "ava";
import { createLetters } from "../../cmd/commands/up/letters.ts";
import { createStory, type Change, type ClusterView, type NodeView } from "../../cmd/commands/up/story.ts";

const node = (name: string): NodeView => {
  return { name, api: `${name}/`, url: "", state: "up", ours: true, folder: undefined, letter: name };
};
const beginning: ClusterView = { nodes: [node("a"), node("b")], wires: { "a-b": { cut: false } } };

interface Told {
  readonly event: string;
  readonly data: { readonly state?: ClusterView; readonly change?: Change; readonly n?: number };
}

function readAll(text: string): Told[] {
  return text.split("\n\n").flatMap((block) => {
    const [, event = ""] = /^event: (.*)$/m.exec(block) ?? [];
    const [, data = ""] = /^data: (.*)$/m.exec(block) ?? [];
    return data === "" ? [] : [{ event, data: JSON.parse(data) as Told["data"] }];
  });
}

/** As the page does it. */
function fold(events: readonly Told[]): ClusterView {
  let state = events[0]!.data.state!;
  for (const { data } of events.slice(1)) {
    const { nodes = {}, wires = {} } = data.change ?? {};
    state = { nodes: state.nodes.map((one) => ({ ...one, ...nodes[one.name] })), wires: { ...state.wires, ...wires } };
  }
  return state;
}

test("however much is forgotten, the events make the present state of the one that comes first", (t) => {
  const story = createStory(beginning);
  for (let n = 0; n < 5_000; n++) {
    if (n % 3 === 0) story.add({ name: "ping", data: { n }, isQuiet: true });
    else if (n % 3 === 1) story.add({ name: "store", data: { n }, change: { nodes: { [n % 2 === 0 ? "a" : "b"]: { keys: n } } } });
    else story.add({ name: "wire", data: { n }, change: { wires: { "a-b": { cut: n % 2 === 0 } } } });
  }
  const told = readAll(story.begin());
  t.is(told[0]!.event, "begin");
  t.deepEqual(fold(told), JSON.parse(JSON.stringify(story.now)));
  t.is(told.length, 2_001);
  t.is(told.filter(({ event }) => event === "ping").length, 30, "pings that tell nothing new go first");
  const numbers = told.slice(1).map(({ data }) => data.n!);
  t.deepEqual(numbers, [...numbers].sort((a, b) => a - b)); // prettier-ignore
});

test("a reader goes on after its last event; when that is not known any more it is told so", (t) => {
  const story = createStory(beginning);
  const add = (n: number): void => story.add({ name: "store", data: { n }, change: { nodes: { a: { keys: n } } } });
  add(1);
  const { lastId } = story.log;
  const heard: number[] = [];
  const stop = story.log.listen(({ number }) => heard.push(number));
  add(2);
  stop();
  add(3);
  t.deepEqual(story.log.since(lastId)?.map(({ number }) => number), [2, 3]); // prettier-ignore
  t.deepEqual(heard, [2]);
  t.deepEqual(story.log.since(story.log.lastId), []);
  for (const id of ["", "x", "other-1", `${lastId}9`]) t.is(story.log.since(id), undefined, id);
  story.forget();
  t.is(story.log.since(lastId), undefined);
  t.is(fold(readAll(story.begin())).nodes[0]!.keys, 3);
});

test("each node has its letter, another after each start, and what nobody knows gets the next", (t) => {
  const letters = createLetters(["node1", "node2"]);
  t.is(letters.nameDot("old:7"), "c7");
  letters.bind("node1", "x");
  t.deepEqual([letters.of("node1"), letters.of("node2"), letters.nameDot("x:1")], ["a", "b", "a1"]);
  letters.renew("node2");
  t.is(letters.of("node2"), "b", "it has not written yet");
  letters.renew("node1");
  letters.bind("node1", "y");
  t.is(letters.nameSeen({ old: "2", y: "1-3,5", x: "1-9" }), "a1–9 c2 d1–3 d5");
  t.is(letters.nameSeen({ older: "1-100", x: "1" }), "a1 …", "nothing that is there was written under it");
  for (let n = 0; n < 30; n++) letters.nameDot(`z${n}:1`);
  t.is(letters.nameDot("last:1"), "ai1");
});
