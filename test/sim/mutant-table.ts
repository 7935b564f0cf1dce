/**
 * The planted bugs: each a mistake that somebody could make in a weak hour, written as a replacement in one source file. The product has
 * no switch for them, so nothing of them can ever run by accident.
 *
 * `find` must occur exactly once; a mutant whose text is gone fails the command, so that the table grows old with the code and not
 * behind its back.
 */
import { DAMAGE_MUTANTS } from "./mutants-of-damage.ts";
import { EXPIRY_MUTANTS } from "./mutants-of-expiry.ts";
import { LEAVING_MUTANTS } from "./mutants-of-leaving.ts";
import { PARTS_MUTANTS } from "./mutants-of-parts.ts";
import { PEER_MUTANTS } from "./mutants-of-peers.ts";
import { REPAIR_MUTANTS, type Mutant } from "./mutants-of-repair.ts";
import { VISIT_MUTANTS } from "./mutants-of-visits.ts";
import { TIME_MUTANTS } from "./mutants-of-time.ts";
import { TOUCH_MUTANTS } from "./mutants-of-touches.ts";

export type { Mutant } from "./mutants-of-repair.ts";

const durability: readonly Mutant[] = [
  {
    name: "acknowledges before the batch is durable",
    file: "lib/cluster/node/node.ts",
    find: "if (changes.length === 0) return onDurable(batch);",
    replace: `if (changes.length === 0) return onDurable(batch);
    for (const [output] of batch.outputs) if (output.type === "answer-client") this.#pending.answer(output.ticket, output.result);`,
  },
  {
    name: "sends before the batch is durable",
    file: "lib/cluster/node/node.ts",
    find: "if (changes.length === 0) return onDurable(batch);",
    replace: `if (changes.length === 0) return onDurable(batch);
    for (const [output] of batch.outputs) if (output.type === "send") this.#deps.transport.send(output.to, output.message);`,
  },
  {
    name: "the open batch is acknowledged together with the batch before it",
    from: 2,
    file: "lib/cluster/node/node.ts",
    find: "for (const [output, reply] of batch.outputs) this.#dispatch(output, reply);",
    replace: `for (const [output, reply] of batch.outputs) this.#dispatch(output, reply);
    for (const [output] of this.#open.outputs) if (output.type === "answer-client") this.#pending.answer(output.ticket, output.result);`,
  },
  {
    name: "a batch without changes overtakes the batch in flight",
    file: "lib/cluster/node/node.ts",
    find: "return this.#inFlight === undefined && !this.#open.isEmpty;",
    replace: "return (this.#inFlight === undefined || this.replica.store.pendingRows === 0) && !this.#open.isEmpty;",
  },
  {
    name: "goes on after a failed batch",
    file: "lib/cluster/node/node.ts",
    find: "(error: unknown) => this.#fail(error),",
    replace: `() => {
        this.replica.store.markDurable();
        onDurable(batch);
      },`,
  },
  {
    name: "a joined context is not written to the disk",
    file: "lib/core/store/store.ts",
    find: "for (const incarnation of news.incarnations()) this.#changedIncarnations.add(incarnation);",
    replace: "",
  },
  {
    name: "lost entries are not noticed, and the context speaks for them",
    file: "lib/core/store/store-open.ts",
    find: "const finding = meta.count > SCRUB_AT_OPEN_MAX ? undefined : new Scrub(store).runToEnd();",
    replace: "const finding = undefined;",
  },
];

const visibility: readonly Mutant[] = [
  {
    name: "lost entries are noticed, and the context is kept",
    file: "lib/core/store/store-open.ts",
    find: "for (const prefix of [CONTEXT, INDEX, EXPIRY, SEVERAL]) await clear(storage, prefix);",
    replace: "for (const prefix of [INDEX, EXPIRY, SEVERAL]) await clear(storage, prefix);",
  },
  {
    name: "a turn does not see its own writes",
    from: 2,
    file: "lib/core/rows/overlay.ts",
    find: "if (pending !== undefined) return pending;",
    replace: "",
  },
  {
    name: "a turn does not see the batch that is on its way",
    from: 3,
    file: "lib/core/rows/overlay.ts",
    find: "return this.#writing.size === 0 ? undefined : this.#writing.get(key);",
    replace: "return undefined;",
  },
  {
    name: "a reader is shown what is not yet durable",
    from: 3,
    file: "lib/cluster/node/kv.ts",
    find: "() => storage.get(entryAt(key))",
    replace: "() => store.reader.get(entryAt(key))",
  },
];

const causality: readonly Mutant[] = [
  {
    name: "a restored folder keeps its incarnation",
    file: "lib/core/store/dots-and-stamps.ts",
    find: `this.#incarnation = this.#fresh(seen);
      this.#counter = 0;`,
    replace: `this.#incarnation = [...seen.incarnations()].find((known) => known.startsWith("\\x07")) ?? "\\x07" + this.#fresh(seen).slice(1);
      this.#counter = seen.highest(this.#incarnation);`,
  },
  {
    name: "a counter is used twice",
    from: 2,
    file: "lib/core/store/dots-and-stamps.ts",
    find: "this.#counter++;",
    replace: "if (this.#counter !== 9) this.#counter++;",
  },
  {
    name: "a token counts for everything that the key holds",
    from: 3,
    file: "lib/core/store/local-write.ts",
    find: "if (policy === undefined) return observed;",
    replace: "if (policy === undefined) return dotsOf(before);",
  },
  {
    name: "an incarnation is kept although another life of it goes on",
    from: 4,
    file: "lib/core/store/store.ts",
    find: "this.#dots.renounce();",
    replace: "this.#touch();",
  },
  {
    name: "a write forgets what its token had seen elsewhere",
    from: 3,
    file: "lib/core/store/store.ts",
    find: "for (const seen of observed) this.#see(seen);",
    replace: "",
  },
  {
    name: "a write says that it had seen what it had not",
    from: 3,
    file: "lib/core/store/store.ts",
    find: "entry: { key, record, gone: observed } };",
    replace: "entry: { key, record, gone: [...observed, ...dotsOf(before)] } };",
  },
  {
    name: "a merge keeps only what arrives",
    from: 3,
    file: "lib/core/store/store.ts",
    find: "const merged = remove(merge(before, this.context, theirs, theirContext), entry.gone);",
    replace: "const merged = remove(theirs.length > 0 ? theirs : merge(before, this.context, theirs, theirContext), entry.gone);",
  },
  {
    name: "a merge takes what was seen and removed here",
    from: 3,
    file: "lib/core/data/entry.ts",
    find: "else keepUnlessSeen(theirs[j++]!, myContext, merged);",
    replace: "else merged.push(theirs[j++]!);",
  },
  {
    name: "concurrent values are told apart by their time alone",
    file: "lib/core/data/entry.ts",
    find: "if (a.writer !== b.writer) return a.writer < b.writer ? -1 : 1;",
    replace: "if (a.writer !== b.writer) return 0;",
    from: 71,
  },
  {
    name: "a clock far ahead drags the others along",
    from: 84,
    file: "lib/core/data/time.ts",
    find: "if (isFarAhead(heard, nowMs)) return last;",
    replace: "",
  },
];

const digests: readonly Mutant[] = [
  {
    name: "the digest is not updated by a deletion",
    file: "lib/core/data/tally.ts",
    find: "this.root.subtract(digest);",
    replace: "",
  },
  {
    name: "an entry that arrives twice is counted twice",
    from: 2,
    file: "lib/core/store/store.ts",
    find: "if (sameSiblings(before, after)) return {",
    replace: `if (sameSiblings(before, after)) for (const sibling of after) this.tally.root.add(sibling.digest);
    if (sameSiblings(before, after)) return {`,
  },
];

const expiry: readonly Mutant[] = [
  {
    name: "what has expired is removed without a dot",
    from: 2,
    file: "lib/core/store/store.ts",
    find: "const change = this.remove(key, [dot], nowMs);",
    replace: `const before = this.read(key);
        const after = remove(before, [dot]);
        if (after.length !== before.length) this.#apply(key, before, after, []);
        const change = undefined as Change | undefined;`,
  },
  {
    name: "others' values are swept by this node's clock at once",
    from: 2,
    file: "lib/core/store/expiry.ts",
    find: "=== ownName ? 0 : SWEEP_FOREIGN_AFTER_MS;",
    replace: "=== ownName ? 0 : 0;",
  },
];

const operations: readonly Mutant[] = [
  {
    name: "what a client demands is not looked at",
    file: "lib/cluster/replica/operations.ts",
    find: "if (isDemanded && !isMet(",
    replace: 'if (isDemanded && condition.kind === "present" && !isMet(',
  },
  {
    name: "a tag also names what has expired",
    file: "lib/core/data/condition.ts",
    find: "tagOf(digestKey, key, dotsShown(unexpired, nowMs))",
    replace: "tagOf(digestKey, key, dotsShown(siblings, nowMs))",
    from: 60,
  },
  {
    name: "a touch settles conflicts",
    from: 10,
    file: "lib/cluster/replica/operations.ts",
    find: "observed: dotsOf(touches), isStored: true, touches }",
    replace: "observed: touches.length > 0 ? undefined : dotsOf(touches), isStored: true, touches }",
  },
];

const reads: readonly Mutant[] = [
  {
    name: "a read counts a node too many",
    file: "lib/cluster/replica/reads.ts",
    find: "if (1 + read.answered >= read.copies",
    replace: "if (2 + read.answered >= read.copies",
  },
  {
    name: "a read is answered before what it brought is merged",
    file: "lib/cluster/replica/reads.ts",
    find: 'const outcome = this.#store.merge(entry, new Context(), now.wallMs, "asked");',
    replace: "const outcome = { ...this.#store.merge({ ...entry, record: new Uint8Array(0), gone: [] }, new Context(), now.wallMs) };",
    from: 43,
  },
  {
    name: "what the answerer of a read never heard of counts as deleted there",
    file: "lib/cluster/replica/reads.ts",
    find: "held.filter((dot) => this.#store.context.has(dot) && !includesDot(live, dot))",
    replace: "held.filter((dot) => !includesDot(live, dot))",
    from: 30,
  },
];

const merging: readonly Mutant[] = [
  {
    name: "a write that merges replaces only what its writer had read, and yet takes up all",
    from: 6,
    file: "lib/core/store/local-write.ts",
    find: "if (policy === undefined) return observed;",
    replace: "if (policy !== undefined || true) return observed;",
  },
  {
    name: "a write that merges takes up only what its writer had read",
    file: "lib/core/store/local-write.ts",
    find: "return stored(policy, { contentType, value, held, read: observed, expiries, dot, stamp });",
    replace: `const readHeld = observed === undefined ? held : held.filter((sibling) => includesDot(observed, sibling.dot));
  return stored(policy, { contentType, value, held: readHeld, read: observed, expiries, dot, stamp });`,
    from: 17,
  },
  {
    name: "an increment begins from nothing",
    from: 41,
    file: "lib/core/store/local-write.ts",
    find: "return increment(held, dot, input.increment);",
    replace: "return increment(held.length > 1 ? [] : held, dot, input.increment);",
  },
  {
    name: "of a counter's shares the older is taken",
    file: "lib/core/policy/counter.ts",
    find: "if (share.counter > (joined.get(name)?.counter ?? 0)) joined.set(name, share);",
    replace: "if (share.counter < (joined.get(name)?.counter ?? Infinity)) joined.set(name, share);",
    from: 41,
  },
  {
    name: "a key whose conflict has ended stays in the list of conflicts",
    from: 3,
    file: "lib/core/store/live-set.ts",
    find: "if (siblings.length > 1 !== before.length > 1) this",
    replace: "if (siblings.length > 1) this",
  },
  {
    name: "what comes to a key that holds nothing is taken although it was seen before",
    from: 17,
    file: "lib/core/store/arrival.ts",
    find: "if (context.has(dot) || dot.incarnation === incarnation) return undefined;",
    replace: "if (dot.incarnation === incarnation) return undefined;",
  },
  {
    name: "a key that a client has written counts as new when a peer brings it",
    from: 2,
    file: "lib/core/store/live-set.ts",
    find: "this.#newKeys?.note(key);\n    this.#overlay.set(",
    replace: "this.#overlay.set(",
  },
  {
    name: "a row that has changed its length is written as it was before",
    from: 2,
    file: "lib/core/rows/row-table.ts",
    find: "if (this.counts(row)) pack.addRow(rows, row);",
    replace: "if (!this.counts(row)) pack.addRow(rows, row);",
  },
  {
    name: "a plain write leaves the old value in digest and index",
    file: "lib/core/store/live-set.ts",
    find: "this.#setStoredLive(key, old, false);",
    replace: "",
  },
  {
    name: "a key that a plain write has made counts as new when a peer brings it",
    file: "lib/core/store/live-set.ts",
    find: "this.#newKeys?.note(key);\n    this.#tally.keyCount++;",
    replace: "this.#tally.keyCount++;",
  },
  {
    name: "a plain write takes several values for one",
    from: 3,
    file: "lib/core/data/codec.ts",
    find: "record[0] !== 1 || ",
    replace: "",
  },
];

export const MUTANTS: readonly Mutant[] = [
  ...[...durability, ...visibility, ...causality, ...digests, ...expiry],
  ...REPAIR_MUTANTS,
  ...DAMAGE_MUTANTS,
  ...VISIT_MUTANTS,
  ...PEER_MUTANTS,
  ...LEAVING_MUTANTS,
  ...TOUCH_MUTANTS,
  ...PARTS_MUTANTS,
  ...EXPIRY_MUTANTS,
  ...TIME_MUTANTS,
  ...[...operations, ...reads, ...merging],
];
