/**
 * A write that is based on a read replaces what the read has shown, and leaves what it has hidden. The oracle knows only the clients'
 * operations, and which of them have reached which node.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { KvOperation, KvValue } from "../../../lib/core/interface/kv.ts";
import { startNodes } from "../../core/collections/support.ts";

/** As the manual states it. */
const SPARED_MAX = 8;
const TTL_MS = 5_000;

interface Op {
  /** Later writes have greater values. Undefined for a deletion. */
  readonly value: number | undefined;
  readonly ends: readonly Op[];
}

/** What a client holds after a read or a write. */
interface Version {
  readonly token: string;
  readonly shown: readonly Op[];
  readonly hidden: readonly Op[];
}

type Proof = "token" | "etag" | "both";

const numberIn = ({ value }: KvValue): number => Number(Buffer.from(value).toString());

function proofOf(proof: Proof, token: string, tag: string): Partial<KvOperation> {
  return { token: proof === "etag" ? undefined : token, condition: proof === "token" ? undefined : { kind: "matching", tags: [tag] } };
}

async function startStory(policy: string) {
  const { nodes, cut, heal, tick } = await startNodes(3, [`k=${policy}`]);
  let known: Op[][] = [[], [], []];
  let written = 0;

  /** The latest first. */
  const liveAt = (at: number): Op[] =>
    known[at]!.filter((op) => op.value !== undefined && !known[at]!.some(({ ends }) => ends.includes(op))).sort(
      (a, b) => b.value! - a.value!,
    );
  const read = (at: number, withSiblings = false) => {
    const found = withSiblings ? nodes[at]!.kv.siblings("k")[0] : nodes[at]!.kv.get("k");
    const live = liveAt(at);
    const hidden = withSiblings ? [] : live.slice(1, policy === "siblings" ? undefined : 1 + SPARED_MAX);
    return found && { token: found.token, tag: found.tag, shown: live.filter((op) => !hidden.includes(op)), hidden };
  };
  const write = async (at: number, kind: "put" | "delete", ends: readonly Op[], more: Partial<KvOperation>) => {
    await tick(1);
    const op = { value: kind === "put" ? ++written : undefined, ends };
    const { tokens, tags } = await nodes[at]!.kv.write([{ key: "k", value: op.value ? Buffer.from(`${op.value}`) : undefined, ...more }]);
    known[at]!.push(op);
    return { token: tokens[0]!, tag: tags[0]!, shown: [op] };
  };
  const repair = async (some: readonly number[]): Promise<void> => {
    await heal(some.map((at) => nodes[at]!));
    cut();
    const all = [...new Set(some.flatMap((at) => known[at]!))];
    known = known.map((own, at) => (some.includes(at) ? [...all] : own));
  };
  const judge = (): void => {
    for (const [at, { kv }] of nodes.entries())
      assert.deepEqual(
        kv.siblings("k").map(numberIn),
        liveAt(at).map(({ value }) => value),
        `the values on node ${at}`,
      );
  };
  await repair([0, 1, 2]);
  return { nodes, tick, liveAt, read, write, repair, judge };
}

type Story = Awaited<ReturnType<typeof startStory>>;

const node = fc.nat(2);
const client = fc.nat(1);
const proof = fc.constantFrom<Proof>("token", "etag", "both");
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("add"), node, count: fc.constantFrom(1, 1, 2, 6) }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("edit"), node, client, proof }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("read"), node, client, withSiblings: fc.boolean() }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("save"), node, client }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("delete"), node, client }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("overwrite"), node }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("repair"), node }) },
);
const steps = fc.array(step, { minLength: 4, maxLength: 20, size: "max" });
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

/** Returns the number of writes that had to leave a value. */
async function play({ liveAt, read, write, repair, judge }: Story, all: readonly Step[]): Promise<number> {
  const versions: (Version | undefined)[] = [];
  let spared = 0;
  const save = async (at: number, { shown, hidden }: Version, more: Partial<KvOperation>): Promise<Version> => {
    if (hidden.length > 0) spared++;
    return { ...(await write(at, "put", shown, more)), hidden };
  };
  for (const one of all) {
    const at = one.node;
    const version = "client" in one ? versions[one.client] : undefined;
    const fresh = read(at);
    if (one.kind === "add") for (let i = 0; i < one.count && liveAt(at).length < 24; i++) await write(at, "put", [], { beside: true });
    else if (one.kind === "overwrite") await write(at, "put", liveAt(at), {});
    else if (one.kind === "repair") await repair([at, (at + 1) % 3]);
    else if (one.kind === "read") versions[one.client] = read(at, one.withSiblings);
    else if (one.kind === "edit") versions[one.client] = fresh && (await save(at, fresh, proofOf(one.proof, fresh.token, fresh.tag)));
    else if (version === undefined) continue;
    else if (one.kind === "save") versions[one.client] = await save(at, version, { token: version.token });
    else await write(at, "delete", [...version.shown, ...version.hidden], { token: version.token });
    judge();
  }
  await repair([0, 1, 2]);
  judge();
  return spared;
}

function lawOf<T>(title: string, create: (reached: { cases: number }) => fc.Property<T>) {
  const reached = { cases: 0 };
  return { title, property: create(reached) as fc.Property<unknown>, numRuns: 80, reached };
}

const policy = fc.constantFrom("latest", "latest", "siblings");

const NOTHING_UNSEEN_IS_LOST = lawOf(
  "a write replaces the values that its read has shown, and those beyond the eight latest hidden ones",
  (reached) =>
    fc.asyncProperty(policy, steps, async (name, all) => {
      reached.cases += await play(await startStory(name), all);
    }),
);

const NO_LOSER_REAPPEARS = lawOf(
  "after a deletion or a write with a TTL, no hidden value appears, also if its version comes from a receipt",
  (reached) =>
    fc.asyncProperty(
      fc.record({ name: policy, all: steps, saves: fc.array(fc.tuple(fc.constantFrom("put", "touch"), proof), { maxLength: 3 }) }),
      fc.record({ ending: fc.constantFrom("delete", "put"), last: proof }),
      async ({ name, all, saves }, { ending, last }) => {
        const story = await startStory(name);
        await play(story, all);
        let version: { readonly token: string; readonly tag: string } | undefined = story.read(0);
        if (version === undefined) return;
        for (const [kind, how] of saves) {
          const proven = proofOf(how, version.token, version.tag);
          version = await (kind === "put"
            ? story.write(0, "put", [], proven)
            : story.write(0, "delete", [], { touch: true, ttlMs: 1_000_000, condition: proven.condition }));
        }
        if (story.nodes[0]!.kv.get("k")!.siblings > 1) reached.cases++;
        await story.write(0, ending, [], { ...proofOf(last, version.token, version.tag), ttlMs: TTL_MS });
        await story.repair([0, 1, 2]);
        await story.tick(TTL_MS);
        for (const { kv } of story.nodes) assert.deepEqual(kv.siblings("k").map(numberIn), []);
      },
    ),
);

const NOTHING_PILES_UP = lawOf(
  "clients that read and save in races are never refused, and leave at most eight values beside their own",
  (reached) =>
    fc.asyncProperty(fc.integer({ min: 2, max: 3 }), fc.array(fc.nat(2_500), { minLength: 12, maxLength: 12 }), async (racers, sizes) => {
      const [{ kv }] = (await startNodes(1)).nodes as [Story["nodes"][number]];
      await kv.write([{ key: "k", value: Buffer.from("0") }]);
      for (const [round, kilobytes] of sizes.entries()) {
        const { token } = kv.get("k")!;
        for (let racer = 0; racer < racers; racer++) {
          // Large values are slow, and one round in four is enough to fill the key.
          const value = Buffer.alloc(1 + kilobytes * (round % 4 === 0 ? 1_024 : 1), racers * round + racer);
          await kv.write([{ key: "k", value, contentType: "application/octet-stream", token }]);
        }
        assert.ok(kv.get("k")!.siblings <= SPARED_MAX + racers, `${kv.get("k")!.siblings} siblings`);
      }
      if (kv.get("k")!.siblings === SPARED_MAX + racers) reached.cases++;
    }),
);

export const TOKEN_LAWS = [NOTHING_UNSEEN_IS_LOST, NO_LOSER_REAPPEARS, { ...NOTHING_PILES_UP, numRuns: 20 }];
