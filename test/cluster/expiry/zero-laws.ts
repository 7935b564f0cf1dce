/**
 * A deleted counter loses exactly the increments that its deletion has seen. Each increment adds a bit of its own, and each `SET` a number
 * above those bits. The oracle knows only the commands, and which of them had reached which node.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CommandNodes } from "../../core/collections/command-nodes.ts";

const STEPS_MAX = 24;
const SET_UNIT = 2 ** STEPS_MAX;

const KINDS = ["add", "add", "add", "remove", "remove", "expire", "persist", "wait", "send", "send", "send"] as const;

type Kind = (typeof KINDS)[number] | "set";

interface Command {
  readonly kind: Kind;
  readonly id: number;
  readonly past: ReadonlySet<Command>;
}

function lineOf({ kind, id }: Command): string {
  if (kind === "add") return `INCRBY k ${2 ** id}`;
  if (kind === "set") return `SET k ${(id + 1) * SET_UNIT}`;
  return kind === "remove" ? "GETDEL k" : kind === "expire" ? "EXPIRE k 100000" : "PERSIST k";
}

/** The commands of this kind that no deletion and no `SET` has seen. */
function standing(known: readonly Command[], kind: Kind): Command[] {
  const resets = known.filter((one) => one.kind === "remove" || one.kind === "set");
  return known.filter((one) => one.kind === kind && !resets.some(({ past }) => past.has(one)));
}

const sumOf = (additions: readonly Command[]): number => additions.reduce((sum, { id }) => sum + 2 ** id, 0);

function judgeExactly(known: readonly Command[], shown: number | null): void {
  assert.equal(shown, sumOf(standing(known, "add")) || null);
}

/** A `SET` keeps the increments that it has not seen, also if a concurrent deletion has. */
function judgeBesideSets(known: readonly Command[], shown: number | null): void {
  const [bits, set] = [Number(shown) % SET_UNIT, Math.floor(Number(shown) / SET_UNIT) - 1];
  assert.equal(bits & sumOf(known.filter(({ kind }) => kind === "add")), bits, "it shows what nobody has added");
  const kept = sumOf(standing(known, "add"));
  assert.equal(bits & kept, kept, "an increment is lost");
  const latest = known.filter(({ kind }) => kind === "set").sort((a, b) => b.id - a.id)[0];
  if (latest !== undefined && standing(known, "set").includes(latest)) assert.equal(set, latest.id, "the latest SET is lost");
  assert.ok(set === -1 || known.some(({ kind, id }) => kind === "set" && id === set), "it shows what nobody has set");
}

function propertyOf(kinds: readonly Kind[], judge: typeof judgeExactly) {
  const step = fc.record({ kind: fc.constantFrom(...kinds), node: fc.nat(2), offset: fc.nat(1), isInTransaction: fc.boolean() });
  return fc.asyncProperty(fc.array(step, { minLength: 6, maxLength: STEPS_MAX, size: "max" }), async (steps) => {
    const cluster = await CommandNodes.create(3);
    const known = [0, 1, 2].map(() => new Set<Command>());
    const check = async (at: number, commands: Iterable<Command>): Promise<void> => {
      const reply = await cluster.run(at, "GET k");
      judge([...commands], reply === null ? null : Number(reply));
    };
    for (const [id, { kind, node, offset, isInTransaction }] of steps.entries()) {
      const at = kind === "send" ? (node + 1 + offset) % 3 : node;
      if (kind === "wait") await cluster.wait(5_000);
      else if (kind === "send") await cluster.send(node, at);
      else {
        const command = { kind, id, past: new Set(known[at]) };
        await (isInTransaction ? cluster.runTogether(at, [lineOf(command)]) : cluster.run(at, lineOf(command)));
        known[at]!.add(command);
      }
      known[at] = known[at]!.union(known[node]!);
      await check(at, known[at]);
    }
    await cluster.converge();
    for (const at of known.keys()) await check(at, known[0]!.union(known[1]!).union(known[2]!));
  });
}

export const ZERO_LAWS = [
  { title: "a counter shows the increments that no deletion has seen", property: propertyOf(KINDS, judgeExactly), numRuns: 200 },
  { title: "a deletion loses no concurrent SET or increment", property: propertyOf([...KINDS, "set"], judgeBesideSets), numRuns: 200 },
];
