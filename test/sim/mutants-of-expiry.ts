/** Planted bugs in the removal of expired values. */
import type { Mutant } from "./mutants-of-repair.ts";

export const EXPIRY_MUTANTS: readonly Mutant[] = [
  {
    name: "only one slice of expired values is removed per tick, whatever the backlog",
    file: "lib/cluster/replica/background-work.ts",
    find: "mayHideMore || 2 * entries.length >= limit || slice.isOver || hasMore;",
    replace: "changes.length > limit;",
  },
  {
    name: "a member that is away holds expired collections back for only a month",
    file: "lib/cluster/expiry/horizons.ts",
    find: "? horizon.ms : 0;",
    replace: "? Math.max(horizon.ms, this.#tickedMs - 30 * 86_400_000) : this.#tickedMs - 30 * 86_400_000;",
  },
  {
    name: "a ping's context gives a horizon before its writes have arrived",
    file: "lib/cluster/expiry/horizons.ts",
    find: " || !this.#store.context.covers(context)",
    replace: "",
    test: ["cluster/expiry/gate/stale-copies", "proves nothing until its extensions"],
  },
  {
    name: "only members that are up must give their proof",
    file: "lib/cluster/expiry/removal-proof.ts",
    find: "contacts.holders.filter(({ id }) => peers.mayHold(id))",
    replace: "contacts.holders.filter(({ id, member }) => peers.mayHold(id) && member?.isUp === true)",
  },
  {
    name: "any answer counts as proof, whatever dots it shows",
    file: "lib/cluster/expiry/removal-proof.ts",
    find: "return this.#round.differing.get(key) === true;",
    replace: "return this.#round.differing.get(key) === true && false;",
  },
  {
    name: "a member's last contact stays at the first one",
    file: "lib/cluster/membership/contacts.ts",
    find: "return { id, name, member, contactMs };",
    replace: "return { id, name, member, contactMs: Math.min(contactMs, 1) };",
  },
  {
    name: "a holder that is down counts as having no copy",
    ring: true,
    file: "lib/cluster/ring/moves.ts",
    find: "!hasCopy(peer) && !isHolder(table, partition, peer.id)",
    replace: "!peer.member.isUp || (!hasCopy(peer) && !isHolder(table, partition, peer.id))",
  },
  {
    name: "a member that has expired cannot be removed by name",
    laws: "expiry",
    file: "lib/core/collections/writer.ts",
    find: "if (before === undefined) this.#delete(key, dotsOf(withoutMarks(held)), held);",
    replace: "if (before === undefined) this.#remove(key, [], held);",
  },
  {
    name: "a transaction does not delete what has expired",
    laws: "expiry",
    file: "lib/core/transactions/draft.ts",
    find: "return this.options.mayHideExpired?.(key) === true;",
    replace: "return this.options.mayHideExpired?.(key) === undefined;",
  },
  {
    name: "a step of the time shifts no string's deadline",
    file: "lib/cluster/replica/deadline-shift.ts",
    find: "group, statedMs + byMs, fromMs)",
    replace: "group, statedMs + 0 * byMs, fromMs)",
  },
  {
    name: "a step of the time shifts no collection's deadline",
    file: "lib/cluster/replica/deadline-shift.ts",
    find: "deadline === undefined || deadline.isSplit ||",
    replace: "deadline === undefined || !deadline.isSplit ||",
  },
  {
    name: "a write to an expired collection removes its members without proof",
    file: "lib/cluster/replica/copy.ts",
    find: "(lifetime) => !this.#proof.isProven(lifetime);",
    replace: "() => false;",
  },
  {
    name: "no extension voids a renewal",
    laws: "expiry",
    file: "lib/core/collections/deadline.ts",
    find: "term.version > 0 && creationOf(term).ms <",
    replace: "term.version < 0 && creationOf(term).ms <",
  },
  {
    name: "a new TTL replaces the renewals",
    laws: "expiry",
    file: "lib/core/collections/writer.ts",
    find: "expiresAtMs: 0, observed: withoutRenewals(held) });",
    replace: "expiresAtMs: 0, observed: dotsOf(held) });",
  },
  {
    name: "a restarted hub takes its saved horizons for a day later",
    file: "lib/cluster/expiry/horizons.ts",
    find: "this.#horizons.set(id, { ms, version });",
    replace: "this.#horizons.set(id, { ms: wallMs + 86_400_000, version });",
  },
];
