/** Three laws that hold for every kind of data, under random schedules of commands and replication on three nodes. Planted bugs use them too. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { COALESCED_MERGE_LAW, FLAG_LAW, PAGE_LAW, SHARED_COMMIT_LAW, SUMMARY_LAW } from "./cache-laws.ts";
import { CommandNodes } from "./command-nodes.ts";
import { GROUP_LAW } from "./group-law.ts";
import { anySchedule, NODES, type Step } from "./schedules.ts";
import { STREAM_LAW } from "./stream-law.ts";
import { DELETED_FIELD_LAW, LATE_FIELD_LAW } from "./whole-value-laws.ts";

interface Kind {
  /** A command that creates the key, or changes it. What the key shows then includes the mark. */
  write(key: string, mark: number): string;
  readonly isCollection: boolean;
}

const KINDS = {
  text: { write: (key, mark) => `SET ${key} m${mark}m`, isCollection: false },
  hash: { write: (key, mark) => `HSET ${key} m${mark}m v`, isCollection: true },
  "counted hash": { write: (key, mark) => `HINCRBY ${key} m${mark}m 5`, isCollection: true },
  set: { write: (key, mark) => `SADD ${key} m${mark}m`, isCollection: true },
  "sorted set": { write: (key, mark) => `ZADD ${key} ${mark} m${mark}m`, isCollection: true },
  list: { write: (key, mark) => `RPUSH ${key} m${mark}m`, isCollection: true },
  stream: { write: (key, mark) => `XADD ${key} 7-* m${mark}m v`, isCollection: true },
  "consumer group": { write: (key, mark) => `XGROUP CREATE ${key} m${mark}m 0 MKSTREAM`, isCollection: true },
  counter: { write: (key, mark) => `INCRBY ${key} ${mark}`, isCollection: false },
} satisfies Record<string, Kind>;

/** Returns false if the key holds another type. */
async function tryRun(nodes: CommandNodes, at: number, line: string): Promise<boolean> {
  return nodes.run(at, line).then(
    () => true,
    (error: Error) => {
      assert.match(error.message, /WRONGTYPE|not an integer/);
      return false;
    },
  );
}

/** The ways to write the value of the key `v` to the key `k`. */
const WHOLE_WRITES: Record<string, (nodes: CommandNodes, at: number) => Promise<unknown>> = {
  COPY: (nodes, at) => nodes.run(at, "COPY v k REPLACE"),
  RENAME: (nodes, at) => nodes.run(at, "COPY v spare").then(() => nodes.run(at, "RENAME spare k")),
  async PUT(nodes, at) {
    const { kv } = nodes.nodes[at]!;
    const { value, contentType, collection } = kv.get("v")!;
    // JSON takes the type that the key has.
    if (kv.get("k")?.collection?.type !== collection?.type) return nodes.run(at, "COPY v k REPLACE");
    nodes.clock.advance(1);
    return kv.write([{ key: "k", value, contentType }]);
  },
};

function wholeValueOnce(name: string, kind: Kind): Law["property"] {
  const before = anySchedule(fc.integer({ min: 1, max: 3 }));
  const writes = anySchedule(fc.constantFrom(...Object.keys(WHOLE_WRITES)));
  return fc.asyncProperty(before, writes, async (changes, steps) => {
    const nodes = await CommandNodes.create(NODES);
    const write = (at: number, key: string, mark: number): Promise<unknown> =>
      nodes.run(at, kind.write(key, mark)).catch((error: Error) => assert.match(error.message, /^BUSYGROUP/));
    for (const at of nodes.nodes.keys()) for (const mark of [2, 1, 2]) await write(at, "v", mark);
    for (const step of changes) await ("from" in step ? nodes.send(step.from, step.at) : write(step.at, "k", step.action));
    // An increment that a write has not seen is added to it.
    if (name.startsWith("count")) await nodes.converge();
    const onEachNode = [...nodes.nodes.keys()].map((at) => ({ at, action: "PUT" }));
    for (const step of [...onEachNode, ...steps])
      await ("from" in step ? nodes.send(step.from, step.at) : WHOLE_WRITES[step.action]!(nodes, step.at));
    await nodes.converge();
    const wanted = contentOf(Buffer.from(nodes.nodes[0]!.kv.get("v")!.value).toString(), name);
    for (const text of nodes.texts()) assert.deepEqual(contentOf(text!, name), wanted);
  });
}

function contentOf(json: string, kind: string): unknown {
  const value: unknown = kind === "text" ? json : JSON.parse(json);
  return kind === "set" ? new Set(value as unknown[]) : value;
}

interface Done {
  readonly action: keyof typeof KINDS | "delete" | "expire";
  readonly mark: number;
  readonly seen: ReadonlySet<Done>;
  /** The key did not exist on the node. */
  readonly isCreation: boolean;
}

const TTL_MS = 5_000;

/** Plays writes of all types, deletions and deadlines on one key. Returns what had an effect, and the marks that remain after all deadlines. */
async function playAndExpire(steps: readonly Step<Done["action"]>[], meetsFirst: boolean): Promise<{ history: Done[]; marks: number[] }> {
  const nodes = await CommandNodes.create(NODES);
  const known = nodes.nodes.map(() => new Set<Done>());
  const history: Done[] = [];
  for (const step of steps) {
    if ("from" in step) {
      await nodes.send(step.from, step.at);
      for (const done of known[step.from]!) known[step.at]!.add(done);
      continue;
    }
    const { at, action } = step;
    const [mark, isCreation] = [history.length + 1, nodes.value(at) === undefined];
    const line = action === "delete" ? "DEL k" : action === "expire" ? `PEXPIRE k ${TTL_MS}` : KINDS[action].write("k", mark);
    if ((isCreation && !(action in KINDS)) || !(await tryRun(nodes, at, line))) continue;
    history.push({ action, mark, isCreation, seen: new Set(known[at]) });
    known[at]!.add(history.at(-1)!);
  }
  if (meetsFirst) await nodes.converge();
  await nodes.wait(2 * TTL_MS);
  await nodes.converge();
  const marks = marksAt(nodes, 0);
  // Removing what has expired must not change what the key shows.
  await nodes.wait(8_000_000);
  await nodes.converge();
  for (const at of nodes.nodes.keys()) assert.deepEqual(marksAt(nodes, at), marks);
  return { history, marks };
}

/** The marks in all values of the key, also in hidden ones. */
function marksAt({ nodes }: CommandNodes, at: number): number[] {
  const texts = nodes[at]!.kv.siblings("k").map(({ value }) => Buffer.from(value).toString());
  return Array.from(texts.join().matchAll(/m(\d+)m/g), ([, mark]) => Number(mark)).sort((a, b) => a - b);
}

const MARKED = ["text", "hash", "counted hash", "set", "sorted set", "list"] as const;

/** Few types in each schedule, so that writes of one type meet as often as different ones. */
const anyHistory = fc
  .tuple(fc.constantFrom(...MARKED), fc.constantFrom(...MARKED))
  .chain(([one, other]) => anySchedule(fc.constantFrom<Done["action"]>(one, one, other, "delete", "expire", "expire")));

function isEnd({ action }: Done): boolean {
  return action === "delete" || action === "expire";
}

function nothingSeenRemains(): Law["property"] {
  return fc.asyncProperty(anyHistory, fc.boolean(), async (steps, meetsFirst) => {
    const { history, marks } = await playAndExpire(steps, meetsFirst);
    const ended = history.filter(isEnd).flatMap(({ seen }) => [...seen].map(({ mark }) => mark));
    assert.deepEqual(
      marks.filter((mark) => ended.includes(mark)),
      [],
    );
  });
}

function nothingUnseenExpires(): Law["property"] {
  return fc.asyncProperty(anyHistory, fc.boolean(), async (steps, meetsFirst) => {
    const { history, marks } = await playAndExpire(steps, meetsFirst);
    const creationsOf = (write: Done): Done[] =>
      write.isCreation || write.action === "text" ? [write] : [...write.seen].filter((done) => done.isCreation);
    // A write that has seen a deadline may have copied it, and a string value replaces all that its writer has seen.
    const mayRemove = (done: Done): boolean =>
      isEnd(done) || done.action === "text" || [...done.seen].some(({ action }) => action === "expire");
    const isUntouched = (write: Done): boolean =>
      creationsOf(write).every((creation) => history.every((done) => !mayRemove(done) || !done.seen.has(creation)));
    const lasting = history.filter((done) => !isEnd(done) && isUntouched(done)).map(({ mark }) => mark);
    assert.deepEqual(
      lasting.filter((mark) => !marks.includes(mark)),
      [],
    );
  });
}

export interface Law {
  readonly title: string;
  readonly property: fc.Property<unknown>;
  readonly numRuns: number;
}

/** The laws of the caches come first: with a bug planted in a cache, the others may crash or never end. */
export const LAWS: readonly Law[] = [
  {
    title: "a summary describes the entries after writes, merges and a scrub, and never changes once read",
    property: SUMMARY_LAW,
    numRuns: 60,
  },
  { title: "the rows that list and count a key follow from its entries, also during a deletion", property: FLAG_LAW, numRuns: 200 },
  { title: "walks over recent pages find the rows of the storage", property: PAGE_LAW, numRuns: 200 },
  { title: "changes of a field that share a commit merge as they do one by one", property: COALESCED_MERGE_LAW, numRuns: 60 },
  { title: "commands that share a commit do what they do one by one", property: SHARED_COMMIT_LAW, numRuns: 25 },
  { title: "a consumer group matches its model on every node, and skips no record", property: GROUP_LAW, numRuns: 80 },
  { title: "a stream shows the records that nobody has removed, and its last id never falls", property: STREAM_LAW, numRuns: 60 },
  ...Object.entries<Kind>(KINDS).map(([name, kind]) => ({
    title: `${name}: writing the same whole value again, on any node, gives that value once`,
    property: wholeValueOnce(name, kind),
    numRuns: 10,
  })),
  {
    title: "a key that has expired or was deleted shows nothing of any type that its author had seen",
    property: nothingSeenRemains(),
    numRuns: 120,
  },
  {
    title: "a deadline never removes a value or a collection that its author had not seen",
    property: nothingUnseenExpires(),
    numRuns: 120,
  },
  { title: "a field that is written after a deadline stays, also beside whole values", property: LATE_FIELD_LAW, numRuns: 150 },
  { title: "a new TTL brings no deleted field of a whole value back", property: DELETED_FIELD_LAW, numRuns: 300 },
];
