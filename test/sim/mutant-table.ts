/**
 * The planted bugs: plausible mistakes, each written as a text replacement in one source file. The product contains no switches for them,
 * so they cannot run by accident.
 *
 * `find` must occur exactly once. Otherwise the command fails, which keeps this table in step with the code.
 */
import { COLLECTION_MUTANTS } from "./mutants-of-collections.ts";
import { CONFLICT_MUTANTS } from "./mutants-of-conflicts.ts";
import { DAMAGE_MUTANTS } from "./mutants-of-damage.ts";
import { DELIVERY_MUTANTS } from "./mutants-of-delivery.ts";
import { EXPIRY_MUTANTS } from "./mutants-of-expiry.ts";
import { FEED_MUTANTS } from "./mutants-of-feed.ts";
import { FOUND_MUTANTS } from "./mutants-of-found.ts";
import { LEAVING_MUTANTS } from "./mutants-of-leaving.ts";
import { MAINTENANCE_MUTANTS } from "./mutants-of-maintenance.ts";
import { COUNTING_MUTANTS } from "./mutants-of-counting.ts";
import { MOVING_MUTANTS } from "./mutants-of-moving.ts";
import { ONE_HISTORY_MUTANTS } from "./mutants-of-one-history.ts";
import { VOTER_MUTANTS } from "./mutants-of-voters.ts";
import { ZONE_MUTANTS } from "./mutants-of-zones.ts";
import { PARTS_MUTANTS } from "./mutants-of-parts.ts";
import { PEER_MUTANTS } from "./mutants-of-peers.ts";
import { PRIMARY_MUTANTS } from "./mutants-of-primary.ts";
import { REPAIR_MUTANTS, type Mutant } from "./mutants-of-repair.ts";
import { RESTART_MUTANTS } from "./mutants-of-restarts.ts";
import { REVERSE_POLL_MUTANTS } from "./mutants-of-reverse-poll.ts";
import { SHOP_MUTANTS } from "./mutants-of-shops.ts";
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
    for (const [output] of batch.outputs) if (output.type === "send") this.#listeners.transport?.send(output.to, output.message);`,
  },
  {
    name: "the open batch is acknowledged together with the batch before it",
    file: "lib/cluster/node/node.ts",
    find: "for (const [output, reply] of batch.outputs) this.#dispatch(output, reply);",
    replace: `for (const [output, reply] of batch.outputs) this.#dispatch(output, reply);
    for (const [output] of this.#open.outputs) if (output.type === "answer-client") this.#pending.answer(output.ticket, output.result);`,
  },
  {
    name: "a batch without changes overtakes the batch in flight",
    file: "lib/cluster/node/node.ts",
    find: "return this.#inFlight === undefined && !this.#open.isEmpty",
    replace: "return (this.#inFlight === undefined || this.replica.placement.data.pendingRows === 0) && !this.#open.isEmpty",
  },
  {
    name: "the node continues after a failed batch",
    file: "lib/cluster/node/node.ts",
    find: "(error: unknown) => this.#fail(error),",
    replace: `() => {
        this.replica.placement.data.markDurable();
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
    name: "lost entries are not detected, and the context still covers them",
    file: "lib/core/store/store-open.ts",
    find: "const finding = scrubAtOpen(store, isRescued);",
    replace: "const finding = undefined;",
  },
];

const visibility: readonly Mutant[] = [
  {
    name: "lost entries are detected, but the context is kept",
    file: "lib/core/store/store-open.ts",
    find: "for (const prefix of [CONTEXT, INDEX, EXPIRY, SEVERAL, TOTALS, FORGOTTEN]) await clear(storage, prefix);",
    replace: "for (const prefix of [INDEX, EXPIRY, SEVERAL, TOTALS, FORGOTTEN]) await clear(storage, prefix);",
  },
  {
    name: "a write batch does not see its own writes",
    file: "lib/core/rows/overlay.ts",
    find: "if (pending !== undefined) return pending;",
    replace: "",
  },
  {
    name: "a write batch does not see the batch in flight",
    file: "lib/core/rows/overlay.ts",
    find: "return this.#writing.size === 0 ? undefined : this.#writing.get(key);",
    replace: "return undefined;",
  },
  {
    name: "a reader sees data that is not yet durable",
    file: "lib/cluster/kv/kv.ts",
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
    file: "lib/core/store/dots-and-stamps.ts",
    find: "this.#counter++;",
    replace: "if (this.#counter !== 9) this.#counter++;",
  },
  {
    name: "a token covers all values of the key",
    file: "lib/core/store/local-write.ts",
    find: "if (policy === undefined) return observed;",
    replace: "if (policy === undefined) return dotsOf(before);",
  },
  {
    name: "an incarnation is kept although another process uses it",
    file: "lib/core/store/store.ts",
    find: "this.#dots.rotate();",
    replace: "this.#touch();",
  },
  {
    name: "a write ignores the dots that its token saw on other nodes",
    file: "lib/core/store/store.ts",
    find: "for (const seen of observed) if (this.#see(seen)) this.removals.onOvertaken(key);",
    replace: "",
  },
  {
    name: "a write claims dots that it has not seen",
    file: "lib/core/store/store.ts",
    find: "entry: { key, record, gone },",
    replace: "entry: { key, record, gone: [...gone, ...dotsOf(before)] },",
  },
  {
    name: "a merge keeps only the incoming values",
    file: "lib/core/store/store.ts",
    find: "const merged = remove(merge(before, this.context, theirs, theirContext), entry.gone);",
    replace: "const merged = remove(theirs.length > 0 ? theirs : merge(before, this.context, theirs, theirContext), entry.gone);",
  },
  {
    name: "a merge accepts values that were already removed here",
    file: "lib/core/data/entry.ts",
    find: "else keepUnlessSeen(theirs[j++]!, myContext, merged);",
    replace: "else merged.push(theirs[j++]!);",
  },
  {
    name: "concurrent values are resolved by timestamp alone",
    file: "lib/core/data/entry.ts",
    find: "if (a.writer !== b.writer) return a.writer < b.writer ? -1 : 1;",
    replace: "if (a.writer !== b.writer) return 0;",
  },
  {
    name: "a clock that is far ahead advances the other clocks",
    file: "lib/core/data/time.ts",
    find: "if (isFarAhead(received, nowMs)) return last;",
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
    file: "lib/core/store/store.ts",
    find: "if (isSame) return outcome;",
    replace: "if (isSame) for (const sibling of after) this.tally.root.add(sibling.digest);\n    if (isSame) return outcome;",
  },
];

const expiry: readonly Mutant[] = [];

const operations: readonly Mutant[] = [
  {
    name: "the condition of a write is ignored",
    file: "lib/cluster/replica/operations.ts",
    find: "if (isDemanded && !isMet(",
    replace: 'if (isDemanded && condition.kind === "present" && !isMet(',
  },
  {
    name: "a tag includes expired values",
    file: "lib/core/data/condition.ts",
    find: "const shown = unended(siblings, nowMs);",
    replace: "const shown = unended(siblings, 0);",
    test: ["core/data/condition", "expired values count as absent"],
  },
  {
    name: "a touch resolves conflicts",
    file: "lib/core/store/terms.ts",
    find: "const observed = dotsOf(groups.filter((one) => isTerm(one) && !isZero(one)));",
    replace: "const observed = dotsOf(groups);",
  },
];

const reads: readonly Mutant[] = [
  {
    name: "a read counts one node too many",
    file: "lib/cluster/replica/reads.ts",
    find: "if (1 + read.answered >= read.copies",
    replace: "if (2 + read.answered >= read.copies",
  },
  {
    name: "a read returns before the fetched values are merged",
    file: "lib/cluster/replica/reads.ts",
    find: 'const outcome = this.#store.merge(entry, new Context(), now.wallMs, "asked");',
    replace: "const outcome = { ...this.#store.merge({ ...entry, record: new Uint8Array(0), gone: [] }, new Context(), now.wallMs) };",
  },
  {
    name: "a read treats values that the peer never saw as deleted",
    file: "lib/cluster/replica/reads.ts",
    find: "held.filter((dot) => this.#store.context.has(dot) && !includesDot(live, dot))",
    replace: "held.filter((dot) => !includesDot(live, dot))",
  },
];

const merging: readonly Mutant[] = [
  {
    name: "a merging write absorbs all values but replaces only those its writer read",
    file: "lib/core/store/local-write.ts",
    find: "if (policy === undefined) return observed;",
    replace: "if (policy !== undefined || true) return observed;",
  },
  {
    name: "a merging write absorbs only the values that its writer read",
    file: "lib/core/store/local-write.ts",
    find: "return stored(policy, { contentType, value, held, read: observed,",
    replace: `const readHeld = observed === undefined ? held : held.filter((sibling) => includesDot(observed, sibling.dot));
  return stored(policy, { contentType, value, held: readHeld, read: observed,`,
  },
  {
    name: "an increment starts from zero",
    file: "lib/core/store/local-write.ts",
    find: "return increment(held, dot",
    replace: "return increment(held.length === 1 ? held : [], dot",
  },
  {
    name: "the older share of a counter wins",
    file: "lib/core/policy/counter.ts",
    find: "if (share.counter > (joined.get(share.name)?.counter ?? 0)) joined.set(share.name, share);",
    replace: "if (share.counter < (joined.get(share.name)?.counter ?? Infinity)) joined.set(share.name, share);",
  },
  {
    name: "a resolved key stays in the list of conflicts",
    file: "lib/core/store/live-set.ts",
    find: "if (isListed !== mayConflict(before)) this",
    replace: "if (isListed) this",
  },
  {
    name: "an empty key accepts a value that was already seen",
    file: "lib/core/store/arrival.ts",
    find: "if (context.has(dot) || dot.incarnation === incarnation) return undefined;",
    replace: "if (dot.incarnation === incarnation) return undefined;",
  },
  {
    name: "a key written by a client counts as new when a peer sends it",
    file: "lib/core/store/live-set.ts",
    find: "this.#newKeys?.note(key);\n    this.#overlay.set(",
    replace: "this.#overlay.set(",
  },
  {
    name: "the row table packs its stale rows instead of its current rows",
    file: "lib/core/rows/row-table.ts",
    find: "if (this.counts(row)) pack.addRow(rows, row);",
    replace: "if (!this.counts(row)) pack.addRow(rows, row);",
  },
  {
    name: "a fast-path merge leaves the old value in the digest and index",
    file: "lib/core/store/live-set.ts",
    find: "if (old !== undefined) this.#removeStored(key, old, dot);",
    replace: "",
  },
  {
    name: "a key created on the fast path counts as new when a peer sends it",
    file: "lib/core/store/live-set.ts",
    find: "this.#newKeys?.note(key);\n    this.#tally.keyCount++;",
    replace: "this.#tally.keyCount++;",
  },
  {
    name: "a fast-path merge treats several values as one",
    file: "lib/core/data/codec.ts",
    find: "record[0] !== 1 || ",
    replace: "",
  },
];

export const MUTANTS: readonly Mutant[] = [
  ...[...durability, ...visibility, ...causality, ...digests, ...expiry],
  ...REPAIR_MUTANTS,
  ...DAMAGE_MUTANTS,
  ...DELIVERY_MUTANTS,
  ...REVERSE_POLL_MUTANTS,
  ...SHOP_MUTANTS,
  ...PEER_MUTANTS,
  ...FEED_MUTANTS,
  ...LEAVING_MUTANTS,
  ...MAINTENANCE_MUTANTS,
  ...MOVING_MUTANTS,
  ...ZONE_MUTANTS,
  ...PRIMARY_MUTANTS,
  ...VOTER_MUTANTS,
  ...ONE_HISTORY_MUTANTS,
  ...FOUND_MUTANTS,
  ...TOUCH_MUTANTS,
  ...COUNTING_MUTANTS,
  ...PARTS_MUTANTS,
  ...COLLECTION_MUTANTS,
  ...CONFLICT_MUTANTS,
  ...EXPIRY_MUTANTS,
  ...TIME_MUTANTS,
  ...RESTART_MUTANTS,
  ...[...operations, ...reads, ...merging],
];
