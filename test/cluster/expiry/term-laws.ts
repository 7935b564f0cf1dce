/**
 * Strings and fields keep what was extended, and lose what was deleted or has expired. Each addition brings a mark of its own, which reads
 * show. The oracle knows only the commands, which of them had reached which node, the reads and the true time.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CommandNodes } from "../../core/collections/command-nodes.ts";

const MARKS = Array.from({ length: 20 }, (_, mark) => mark);
const letterOf = (mark: number): string => String.fromCharCode(97 + mark);
const bitsIn = (reply: unknown): number[] => MARKS.filter((mark) => (Number(reply) >> mark) & 1);

const STRING = { expire: (ms: number) => `PEXPIRE k ${ms}`, persist: "PERSIST k", remove: "DEL k", ttl: "PTTL k" };

interface Type extends Readonly<typeof STRING> {
  add(mark: number): string;
  read(cluster: CommandNodes, at: number): Promise<number[]>;
}

const TYPES: Record<string, Type> = {
  counter: { ...STRING, add: (mark) => `INCRBY k ${2 ** mark}`, read: async (cluster, at) => bitsIn(await cluster.run(at, "GET k")) },
  string: {
    ...STRING,
    add: (mark) => `APPEND k ${letterOf(mark)}`,
    async read({ nodes }, at) {
      const texts = nodes[at]!.kv.siblings("k").map(({ value }) => Buffer.from(value).toString());
      return MARKS.filter((mark) => texts.join().includes(letterOf(mark)));
    },
  },
  field: {
    add: (mark) => `HINCRBY k f ${2 ** mark}`,
    expire: (ms) => `HPEXPIRE k ${ms} FIELDS 1 f`,
    persist: "HPERSIST k FIELDS 1 f",
    remove: "HDEL k f",
    ttl: "HPTTL k FIELDS 1 f",
    read: async (cluster, at) => bitsIn(await cluster.run(at, "HGET k f")),
  },
};

const KINDS = ["add", "add", "expire", "expire", "expire", "persist", "remove", "wait", "wait", "send", "send"] as const;

interface Command {
  readonly kind: (typeof KINDS)[number];
  readonly past: ReadonlySet<Command>;
  /** The mark that it has added. */
  readonly mark: number | undefined;
  /** The marks that its node showed before. */
  readonly found: readonly number[];
  /** The marks that its node showed afterwards, and until when. */
  readonly shown: readonly number[];
  readonly untilMs: number;
}

/** An addition without a TTL asks for nothing, so a concurrent EXPIRE applies to it. */
function statesDeadline({ kind, untilMs }: Command): boolean {
  return kind === "persist" || (kind !== "remove" && untilMs < Infinity);
}

function judge(commands: readonly Command[], shown: readonly number[], nowMs: number, mayLoseLives: boolean): void {
  const isRemoved = (command: Command): boolean => commands.some(({ kind, past }) => kind === "remove" && past.has(command));
  for (const addition of commands.filter(({ kind }) => kind === "add")) {
    const mark = addition.mark!;
    const about = commands.filter((command) => command.shown.includes(mark));
    const standing = about.filter((command) => !about.some((later) => statesDeadline(later) && later.past.has(command)));
    const isExtended = standing.some((command) => statesDeadline(command) && command.untilMs > nowMs + 100);
    // An APPEND builds on the visible value, and replaces the others of a conflict.
    const isReplaced = commands.some((command) => command.found.includes(mark) && !command.shown.includes(mark));
    if (isExtended && !isReplaced && !isRemoved(addition) && !mayLoseLives) assert.ok(shown.includes(mark), `${mark} is lost`);
    // A later addition includes the mark, and outlives a deletion that has not seen it.
    const isDeleted = about.every((command) => command.kind !== "add" || isRemoved(command));
    if (isDeleted) assert.ok(!shown.includes(mark), `${mark} has returned`);
  }
  const last = commands.filter((command) => !commands.some((later) => later.past.has(command) && isStatedAgain(command, later)));
  if (last.every(({ untilMs }) => untilMs < nowMs - 100)) assert.deepEqual(shown, [], "the key has outlived all its deadlines");
}

function isStatedAgain(command: Command, later: Command): boolean {
  return (
    (later.kind === "remove" && later.found.length > 0) ||
    (statesDeadline(later) && command.shown.every((mark) => later.shown.includes(mark)))
  );
}

const step = fc.record({
  kind: fc.constantFrom(...KINDS),
  node: fc.nat(2),
  ttlMs: fc.constantFrom(4_000, 9_000, 1_000_000),
  isInTransaction: fc.boolean(),
});

export const TERM_LAWS = Object.entries(TYPES).map(([name, type]) => {
  const reached = { removedHidden: 0, addedToHidden: 0 };
  const property = fc.asyncProperty(fc.array(step, { minLength: 6, maxLength: 16, size: "max" }), async (steps) => {
    const cluster = await CommandNodes.create(3);
    const commands: Command[] = [];
    const known = [0, 1, 2].map(() => new Set<Command>());
    const nowMs = (): number => cluster.clock.now().wallMs;
    const send = async (from: number, to: number): Promise<void> => {
      await cluster.send(from, to);
      known[to] = known[to]!.union(known[from]!);
    };
    const perform = async ({ kind, node, ttlMs, isInTransaction }: (typeof steps)[number]): Promise<void> => {
      if (kind === "wait") return cluster.wait(5_000);
      if (kind === "send") return send(node, (node + 1) % 3);
      const found = await type.read(cluster, node);
      const isHidden = found.length === 0 && known[node]!.values().every((one) => one.kind !== "remove");
      if (isHidden && kind === "add" && commands.length > 0) reached.addedToHidden++;
      if (isHidden && kind === "remove") reached.removedHidden++;
      const mark = kind === "add" ? commands.length : undefined;
      const line = kind === "add" ? type.add(mark!) : kind === "expire" ? type.expire(ttlMs) : type[kind];
      const reply = await (isInTransaction ? cluster.runTogether(node, [line]) : cluster.run(node, line));
      if ((kind === "expire" || kind === "persist") && Number(reply) <= 0) return;
      const [shown, leftMs] = [await type.read(cluster, node), Number(await cluster.run(node, type.ttl))];
      const untilMs = kind === "remove" ? 0 : leftMs < 0 ? Infinity : nowMs() + leftMs;
      commands.push({ kind, past: new Set(known[node]), mark, found, shown, untilMs });
      known[node]!.add(commands.at(-1)!);
    };
    for (const kind of ["add", "expire"] as const) await perform({ kind, node: 0, ttlMs: 4_000, isInTransaction: false });
    for (const to of [1, 2]) await send(0, to);
    for (const one of steps) await perform(one);

    await cluster.converge();
    // A key keeps three expired lives, and each takes a wait.
    const mayLoseLives = steps.filter(({ kind }) => kind === "wait").length > 3;
    for (const waitMs of [0, 5_000, 10_000, 1_000_000]) {
      await cluster.wait(waitMs);
      const shown = await type.read(cluster, 0);
      for (const at of [1, 2]) assert.deepEqual(await type.read(cluster, at), shown);
      judge(commands, shown, nowMs(), mayLoseLives);
    }
  });
  return { title: `a ${name} follows its latest deadline, and stays deleted`, property, numRuns: 150, reached };
});
