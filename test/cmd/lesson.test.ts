/**
 * `concord lesson` without running nodes: its goals match the lessons, and its checks report what is missing. test/examples/ runs the
 * lessons' commands to verify that the goals can be reached.
 */
import test from "ava";
import { lesson } from "../../cmd/commands/lesson/lesson.ts";
import { LESSONS } from "../../cmd/commands/lesson/course.ts";
import {
  A_NODE_DIES,
  CONFLICTS,
  EXPIRY,
  NOT_PROMISED,
  SEE_IT,
  THREE_NODES,
  WRITTEN_APART,
  type Exercise,
} from "../../cmd/commands/lesson/exercises.ts";
import type { ClusterView } from "../../cmd/commands/lesson/cluster-view.ts";
import { OWN_RULE_GOALS } from "../../cmd/commands/lesson/own-rule.ts";
import type { Why } from "../../cmd/commands/why.ts";
import { readText } from "../tidy/tree.ts";
import { runCommand } from "./terminal.ts";

test("each listed lesson exists, starts with a guess, and ends with the same exercises", async (t) => {
  const contents = readText("examples/README.md");
  const listed = await runCommand(lesson, []);
  for (const [number, { title, folder, exercises }] of LESSONS.entries()) {
    const page = readText(`examples/${folder}/README.md`);
    t.true(page.startsWith(`# ${number}. ${title}\n`), folder);
    t.true(contents.includes(`| ${number}. [${title}](${folder}/README.md)`), folder);
    t.true(listed.stdout.includes(`${title.padEnd(30)} examples/${folder}/README.md`), folder);
    t.regex(page, /^# .*\n\n[^\n]*(\n[^\n]+)*\n\n> \*\*Guess first\.\*\*/, `${folder} begins with a guess`);
    t.true(page.includes("**Your guess:**"), `${folder} says which guess was right`);
    const [, end = ""] = page.split("\n## Exercises\n");
    const goals = exercises?.map(({ goal }) => goal) ?? OWN_RULE_GOALS;
    t.is(goals.length, 2);
    for (const [i, goal] of goals.entries())
      t.true(end.replaceAll("`", "").includes(`\n${i + 1}. ${goal}`), `${folder} has the goal: ${goal}`);
    t.regex(end, /<summary>Solution of/);
    t.regex(end, new RegExp(`lesson ${number} --check`));
  }
  t.like(await runCommand(lesson, ["1"]), { exitCode: 0, failure: "" });
  t.is((await runCommand(lesson, ["16"])).failure, 'there is no lesson "16"; the lessons are 0 to 15');
  t.regex((await runCommand(lesson, ["--check"])).failure, /^--check needs the number of a lesson/);
});

const NOW_MS = Date.parse("2027-01-01T12:00:00Z");
const time = (secondsAgo: number): string => new Date(NOW_MS - 1_000 * secondsAgo).toISOString();

type Writes = Partial<Pick<Why, "value" | "writes" | "gone" | "holders">>;

/** A write made at `node`, `secondsAgo` seconds ago. */
const writeAt = (node: string, secondsAgo = 5, value: unknown = 1): Why["writes"][number] => {
  return { dot: `${node}:${secondsAgo}`, node, time: time(secondsAgo), replaced: [], bytes: 1, value };
};

/** Two nodes that have run for ten seconds. */
function viewWith(
  keys: Readonly<Record<string, Writes>>,
  read: Readonly<Record<string, { value: unknown; ttl?: number }>> = {},
): ClusterView {
  const names = ["node1", "node2"];
  return {
    nodes: names.map((name) => ({ name, address: name, state: "up" })),
    nowMs: NOW_MS,
    why: async (key) => ({ key, because: "", writes: [], gone: [], holders: [], ...keys[key] }),
    whyAt: () => Promise.reject(new Error("only the first node is known")),
    read: async (key) => read[key] && { ttl: undefined, ...read[key] },
    count: async () => 0,
    startedMs: () => NOW_MS - 10_000,
  };
}

const away = [{ name: "node2", address: "node2", holds: "away" }];
const gone = [{ dot: "x", time: time(5), by: ["y"] }];

const MISSING: readonly (readonly [Exercise, ClusterView, string])[] = [
  [
    SEE_IT[0]!,
    viewWith({ cherry: { writes: [writeAt("node1"), writeAt("node2")] } }),
    "cherry only has values from node1 and node2: each node must write before it sees the other writes",
  ],
  [SEE_IT[1]!, viewWith({ pear: { writes: [writeAt("node1")] } }), "pear still exists: stop a node, and delete pear at another one"],
  [
    SEE_IT[1]!,
    viewWith({ pear: { gone } }),
    "pear is gone, but no stopped node still had it: write it, stop a node, and only then delete it",
  ],
  [THREE_NODES[0]!, viewWith({ me: { writes: [writeAt("node1")] } }), "me was written at node1"],
  [
    THREE_NODES[0]!,
    viewWith({ me: { writes: [writeAt("node2")], holders: away } }),
    "node2 cannot be reached: join the cut links and start the stopped nodes first",
  ],
  [THREE_NODES[1]!, viewWith({}), "user never existed: write it, then delete it"],
  [
    A_NODE_DIES[0]!,
    viewWith({ alone: { writes: [writeAt("node1")] } }),
    "no node was down when alone was written: stop two, wait until the third notices, and write it again",
  ],
  [WRITTEN_APART[0]!, viewWith({}), "size does not exist: write it again, then cut the link before you delete and change it"],
  [
    WRITTEN_APART[1]!,
    viewWith({ drink: { value: "tea", writes: [writeAt("node1")] } }),
    "drink has only one write: cut the link, write it on both sides, and then join the link",
  ],
  [
    CONFLICTS[1]!,
    viewWith({ "best:game": { value: 9, writes: [writeAt("node1", 5, 7), writeAt("node2", 4, 9)] } }),
    "the highest score was also the last one",
  ],
  [EXPIRY[0]!, viewWith({}, { invitation: { value: "x", ttl: 30 } }), "invitation expires in 30 s"],
  [EXPIRY[1]!, viewWith({}, { tries: { value: 3 } }), "tries is 3, and never expires"],
  [
    NOT_PROMISED[0]!,
    viewWith({ "seat/2": { writes: [writeAt("node1"), writeAt("node2")] } }),
    "seat/2 has several owners: the requests went to different nodes",
  ],
  [
    NOT_PROMISED[1]!,
    viewWith({ "seat/1": { value: "ben", writes: [writeAt("node1")] } }, { "refund/seat/1": { value: "ben" } }),
    '"ben" has both the seat and the refund',
  ],
];

for (const [{ goal, check }, view, expected] of MISSING) {
  test(`${goal} Missing: ${expected}`, async (t) => {
    t.is(await check(view), expected);
  });
}
