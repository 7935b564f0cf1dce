/** What a write leaves of the values that its read has hidden: their deadlines, other formats and types, and the limits. */
import test from "ava";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import { CommandNodes } from "../../core/collections/command-nodes.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, type DrivenNode } from "../../support/driven-nodes.ts";

const MIB = 1024 * 1024;

const put = (text: string, more: Partial<KvOperation> = {}): KvOperation => ({ key: "k", value: Buffer.from(text), ...more });
const filled = (letter: string, bytes: number, more: Partial<KvOperation>) => put(letter.repeat(bytes), { contentType: "x/y", ...more });
const textsAt = ({ kv }: DrivenNode, length?: number): string[] =>
  kv.siblings("k").map(({ value }) => Buffer.from(value.subarray(0, length)).toString());

const PROOFS: Record<string, (node: DrivenNode) => Partial<KvOperation>> = {
  token: ({ kv }) => ({ token: kv.get("k")!.token }),
  ETag: ({ kv }) => ({ condition: { kind: "matching", tags: [kv.get("k")!.tag] } }),
};

/** Runs each command on a node of its own, and returns the first node once it has them all. */
async function crossed(...lines: string[]) {
  const nodes = await CommandNodes.create(lines.length);
  for (const [at, line] of lines.entries()) await nodes.run(at, line);
  await nodes.converge();
  return { nodes, node: nodes.nodes[0]! };
}

for (const [name, proofAt] of Object.entries(PROOFS)) {
  test(`a write with the ${name} does not take the deadline of a value that it spares`, async (t) => {
    const clock = createClock();
    const node = await createDrivenNode("a", { clock });
    await node.kv.write([put('"hidden"', { ttlMs: 500 }), put('"shown"', { beside: true })]);
    await node.kv.write([put('"saved"', { ...proofAt(node), keptExpiryMs: 0 })]);
    t.deepEqual(textsAt(node), ['"saved"', '"hidden"']);
    clock.advance(500);
    t.deepEqual(textsAt(node), ['"saved"']);
  });

  test(`a write with the ${name} that keeps a TTL gives it to the value that it spares`, async (t) => {
    const clock = createClock();
    const node = await createDrivenNode("a", { clock });
    await node.kv.write([put('"hidden"'), put('"shown"', { beside: true, ttlMs: 500 })]);
    await node.kv.write([put('"saved"', { ...proofAt(node), keptExpiryMs: node.kv.get("k")!.expiresAtMs })]);
    t.deepEqual(textsAt(node), ['"saved"', '"hidden"']);
    clock.advance(500);
    t.deepEqual(textsAt(node), []);
  });

  test(`a write with the ${name} replaces values that equal the shown one, or were merged into it`, async (t) => {
    for (const [policy, first, second, saved] of [
      ["latest", '"same"', '"same"', '"new"'],
      ["max", "9", "7", "1"],
      ["counter", "9", "7", "1"],
      ["union", "[1]", "[2]", "[3]"],
      ["fields", '{"a":1}', '{"b":2}', '{"c":3}'],
    ] as const) {
      const node = await createDrivenNode("a", { merge: [`k=${policy}`] });
      await node.kv.write([put(first), put(second, { beside: true })]);
      await node.kv.write([put(saved, proofAt(node))]);
      t.deepEqual(textsAt(node), [saved], policy);
    }
  });

  test(`a write with the ${name} spares 4 MiB, and less if the key has no room`, async (t) => {
    const node = await createDrivenNode("a");
    await node.kv.write([..."abc"].map((letter) => filled(letter, 2 * MIB, { beside: true })));
    await node.kv.write([filled("d", 1, { beside: true })]);
    await node.kv.write([filled("e", 1, proofAt(node))]);
    t.deepEqual(textsAt(node, 1), ["e", "c", "b"]);
    await node.kv.write([filled("f", 5 * MIB, proofAt(node))]);
    t.deepEqual(textsAt(node, 1), ["f"]);
  });

  test(`under the policy siblings, a write with the ${name} is refused if the hidden values leave no room`, async (t) => {
    const node = await createDrivenNode("a", { merge: ["k=siblings"] });
    await node.kv.write([filled("a", 5 * MIB, {}), filled("b", 1, { beside: true })]);
    await t.throwsAsync(node.kv.write([filled("c", 5 * MIB, proofAt(node))]), { code: "too-large" });
    await node.kv.write([filled("c", 5 * MIB, { token: node.kv.siblings("k")[0]!.token })]);
    t.deepEqual(textsAt(node, 1), ["c"]);
  });

  for (const [lines, saved, hidden] of [
    [["INCR k", "SET k text"], '"new"', ["1"]],
    [["RPUSH k a", "SET k text"], '"new"', ['["a"]']],
    [["RPUSH k a", "SET k old", "SET k text"], '"new"', ["old", '["a"]']],
    [["RPUSH k a", "HSET k f v"], '{"f":"w"}', ['["a"]']],
    [["HSET k f v", "SET k old", "SET k {}"], '"new"', ["old", '{"f":"v"}']],
  ] as const)
    test(`after ${lines.join(" beside ")}, a write with the ${name} spares what was hidden, and a deletion does not`, async (t) => {
      const { node } = await crossed(...lines);
      const { tokens, tags } = await node.kv.write([put(saved, proofAt(node))]);
      t.deepEqual([textsAt(node), tags], [[saved, ...hidden], [node.kv.get("k")!.tag]]);
      const again = await node.kv.write([put(saved, { token: tokens[0] })]);
      t.deepEqual(textsAt(node), [saved, ...hidden]);
      await node.kv.write([{ key: "k", value: undefined, token: again.tokens[0] }]);
      t.deepEqual(textsAt(node), []);
    });
}

test("Redis commands that read before they write replace all values", async (t) => {
  for (const line of ["SET k new GET", "APPEND k er", "SET k new XX", "SET k new KEEPTTL"]) {
    const { nodes, node } = await crossed("SET k hidden", "SET k shown");
    await nodes.runTogether(0, [line]);
    t.is(node.kv.get("k")!.siblings, 1, line);
  }
});

test("the token of an event spares what the event hides", async (t) => {
  const node = await createDrivenNode("a");
  let token: string | undefined;
  node.kv.watch("k", (event) => (token = event.token));
  await node.kv.write([put("1"), put("2", { beside: true })]);
  await node.kv.write([put("3", { token })]);
  t.deepEqual(textsAt(node), ["3", "1"]);
});

test("a token whose hidden list is garbled, or is from another key, is rejected", async (t) => {
  const { kv } = await createDrivenNode("a");
  await kv.write(["k", "l"].flatMap((key) => [put("1", { key }), put("2", { key, beside: true })]));
  const { token } = kv.get("k")!;
  const foreign = `${token.split(".")[0]}.${kv.get("l")!.token.split(".")[1]}`;
  for (const wrong of [token.slice(0, -2), `${token}.${token}`, `${token.split(".")[0]}.`, foreign])
    await t.throwsAsync(kv.write([put("3", { token: wrong })]), { code: "invalid", message: /token/ }, wrong);
});
