/**
 * A key has a conflict exactly when a read hides a value that someone wrote. The oracle knows only the clients' operations, and which of
 * them have reached which node. It knows no dots, shares or tokens.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CONTESTED, CONTESTED_MEMBER, TOTALS } from "../../../lib/core/collections/rows.ts";
import type { MemberChange } from "../../../lib/core/interface/collections.ts";
import type { KvOperation, KvValue } from "../../../lib/core/interface/kv.ts";
import { add, remove, restarted, rowKeys, scored, set, startNodes } from "../../core/collections/support.ts";
import type { DrivenNode } from "../../support/driven-nodes.ts";

/** A key without fields has the one field "". Only `n` is ever incremented, and it is never removed. */
const FIELDS = { plain: [""], counter: [""], hash: ["f", "g", "n"], zset: ["f", "n"], record: ["f", "g"], patched: ["f", "g"] } as const;
type Key = keyof typeof FIELDS;
type Fields = Record<string, number>;

interface Op {
  readonly key: Key;
  readonly field: string;
  readonly value?: number | undefined;
  readonly by?: number;
  readonly seen: ReadonlySet<Op>;
  /** The earlier values that it replaces. */
  readonly ends: readonly Op[];
}

class Oracle {
  readonly known: Set<Op>[] = [new Set(), new Set(), new Set()];
  /** The latest first. */
  readonly #ops: Op[] = [];

  did(at: number, op: Omit<Op, "seen" | "ends">): void {
    // An increment builds on the visible number.
    const ends = this.#live(at, op.key, op.field).slice(op.by === undefined ? 0 : 1);
    this.#ops.unshift({ ...op, seen: new Set(this.known[at]), ends });
    this.known[at]!.add(this.#ops[0]!);
  }

  join(nodes: readonly number[]): void {
    const all = nodes.flatMap((at) => [...this.known[at]!]);
    for (const at of nodes) this.known[at] = new Set(all);
  }

  /** The visible value, and then the hidden ones. Each has the increments that its writer had not seen. */
  valuesOf(at: number, key: Key, field: string): number[] {
    const withIncrements = ({ value, seen }: Op): number =>
      this.#known(at, key, field).reduce((sum, op) => sum + (seen.has(op) ? 0 : (op.by ?? 0)), value!);
    return [...new Set(this.#live(at, key, field).map(withIncrements))];
  }

  #known(at: number, key: Key, field: string): Op[] {
    return this.#ops.filter((op) => op.key === key && op.field === field && this.known[at]!.has(op));
  }

  #live(at: number, key: Key, field: string): Op[] {
    const known = this.#known(at, key, field);
    return known.filter((op) => op.value !== undefined && !known.some(({ ends }) => ends.includes(op)));
  }
}

const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));

function fieldsIn({ value }: KvValue): Fields {
  const parsed = JSON.parse(Buffer.from(value).toString()) as number | Fields;
  return typeof parsed === "number" ? { "": parsed } : parsed;
}

/** `value`: undefined removes the field. `read`: the record, if the client saves it whole. */
function setting(key: Key, field: string, value: number | undefined, read?: KvValue): Omit<KvOperation, "key"> {
  if (field === "") return { value: value === undefined ? undefined : json(value) };
  if (read !== undefined) return { value: json({ ...fieldsIn(read), [field]: value }) };
  return changing(key, value === undefined ? remove(field) : key === "zset" ? scored(field, value) : set(field, String(value)));
}

function changing(key: Key, change: MemberChange): Omit<KvOperation, "key"> {
  return { value: undefined, collection: { type: key === "zset" ? "zset" : "hash", changes: [change] } };
}

const node = fc.nat(2);
const pick = fc.nat(5);
const step = fc.oneof(
  { weight: 5, arbitrary: fc.record({ kind: fc.constant("set"), node, pick, value: fc.nat(4), isWhole: fc.boolean() }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("increment"), node }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("remove"), node, pick, isWhole: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("resolve"), node, pick }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("repair"), node }) },
);

export const CONFLICT_LAWS = (Object.keys(FIELDS) as Key[]).map((key) => {
  const fields: readonly string[] = FIELDS[key];
  const counted = key === "counter" ? "" : fields.find((field) => field === "n");

  const reached = { conflicts: 0 };
  let stories = 0;
  const property = fc.asyncProperty(fc.array(step, { minLength: 4, maxLength: 24, size: "max" }), async (steps) => {
    const { nodes, cut, heal, tick } = await startNodes(3, ["record=fields", "patched=fields"]);
    const oracle = new Oracle();
    // All stories have the same dots, and this process caches by key and dots.
    const name = `${key}${stories++}`;
    const write = async (at: number, operation: Omit<KvOperation, "key">): Promise<void> => {
      await tick(1);
      await nodes[at]!.kv.write([{ key: name, ...operation }]);
    };
    const repair = async (some: readonly number[]): Promise<void> => {
      await heal(some.map((at) => nodes[at]!));
      cut();
      oracle.join(some);
    };
    const increment = async (at: number, by: number): Promise<void> => {
      await write(at, counted === "" ? { value: undefined, increment: by } : changing(key, add("n", by)));
      oracle.did(at, { key, field: counted!, by });
    };
    const judge = ({ kv }: DrivenNode, at: number): void => {
      const expected = fields.map((field) => oracle.valuesOf(at, key, field));
      const alternatives = kv.siblings(name).map(fieldsIn);
      for (const [i, field] of fields.entries()) {
        const found = [...new Set(alternatives.flatMap((one) => one[field] ?? []))];
        assert.deepEqual([found[0], found.toSorted()], [expected[i]![0], expected[i]!.toSorted()], `"${field}" on node ${at}`);
      }
      const count = Math.max(1, ...expected.map(({ length }) => length));
      assert.equal(kv.get(name)?.siblings ?? 1, count);
      const listed = kv.conflicts({ limit: 10 }).entries.map(({ value }) => value.contested?.names.toSorted() ?? [""]);
      assert.deepEqual(listed, count === 1 ? [] : [fields.filter((_, i) => expected[i]!.length > 1)]);
      if (count > 1) reached.conflicts++;
    };

    // `kept` keeps the key from becoming empty.
    const first = Object.fromEntries([...fields, "kept"].map((field) => [field, 0]));
    if (key === "record" || key === "patched") await write(0, { value: json(first) });
    else for (const field of fields[0] === "" ? fields : Object.keys(first)) await write(0, setting(key, field, 0));
    for (const field of fields) oracle.did(0, { key, field, value: 0 });
    if (counted !== undefined) await increment(0, 1);
    await repair([0, 1, 2]);

    for (const [index, one] of steps.entries()) {
      const at = one.node;
      if (one.kind === "repair") await repair([at, (at + 1) % 3]);
      else if (one.kind === "increment") await (counted === undefined || increment(at, 10));
      else if (one.kind === "resolve") {
        const alternatives = nodes[at]!.kv.siblings(name);
        if (alternatives.length < 2 || (key === "patched" && alternatives[0]!.collection === undefined)) continue;
        const chosen = alternatives[one.pick % alternatives.length]!;
        const values = fieldsIn(chosen);
        const contested = fields.filter((field) => oracle.valuesOf(at, key, field).length > 1);
        await write(at, { value: Buffer.from(chosen.value), token: chosen.token });
        for (const field of contested) oracle.did(at, { key, field, value: values[field] });
      } else {
        const field = fields[one.pick % fields.length]!;
        // A mark knows the base's values, and not their writes. So the base of `patched` gets no value twice, also not by a resolution.
        const value = one.kind === "set" ? (key === "patched" ? 100 + index : one.value) : undefined;
        const isWhole = key === "record" || (key === "patched" && one.isWhole);
        const isUnchanged = oracle.valuesOf(at, key, field)[0] === value;
        if (value === undefined && field === counted) continue;
        await write(at, setting(key, field, value, isWhole ? nodes[at]!.kv.get(name) : undefined));
        // To send a field back is not to write it.
        if (!isWhole || !isUnchanged) oracle.did(at, { key, field, value });
      }
      nodes.forEach(judge);
    }
    await repair([0, 1, 2]);
    nodes.forEach(judge);
    const rebuilt = await restarted(nodes[0]!, (row) => row !== TOTALS && !row.startsWith(CONTESTED_MEMBER));
    for (const rows of [CONTESTED, CONTESTED_MEMBER]) assert.deepEqual(rowKeys(rebuilt, rows), rowKeys(nodes[0]!, rows));
  });
  return { title: `the conflicts of the key "${key}" are the values that its reads hide`, property, numRuns: 60, reached };
});
