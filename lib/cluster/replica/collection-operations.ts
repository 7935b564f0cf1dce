/**
 * Executes an operation that changes a collection, or whose key has member entries (lib/core/collections/README.md).
 *
 * Planning validates the operation and changes nothing. It returns a function that applies it, or undefined if the operation is an ordinary
 * one after all.
 */
import { rememberCount } from "../../core/collections/base.ts";
import { checkChangeCount, planChanges, wrongType, type Plan, type Step } from "../../core/collections/changes.ts";
import { differenceTo, isSame, type Wanted } from "../../core/collections/difference.ts";
import { memberIn, memberKey } from "../../core/collections/entries.ts";
import { suffixOf } from "../../core/collections/ids.ts";
import { bytesOfText, collectionJson, membersInJson, textOfBytes } from "../../core/collections/member-json.ts";
import { valueCount } from "../../core/collections/rows.ts";
import { ALL_BY_NAME, emptySource, type Held, type Source } from "../../core/collections/source.ts";
import { isCovered, type KeyState } from "../../core/collections/state.ts";
import { changedExpiries, partsPolicyOf } from "../../core/collections/whole.ts";
import { CollectionWriter, pendingState } from "../../core/collections/writer.ts";
import { isMetBy, unmetText } from "../../core/data/condition.ts";
import type { Dot } from "../../core/data/dot.ts";
import { dotsOf } from "../../core/data/entry.ts";
import { COLLECTION_KEY_BYTES_MAX } from "../../core/data/reserved-keys.ts";
import { ttlFrom, type Ttl } from "../../core/data/ttl-version.ts";
import { ConcordError } from "../../core/errors.ts";
import type { CollectionResult, CollectionType, CollectionWrite, MemberChange } from "../../core/interface/collections.ts";
import type { PolicyName } from "../../core/policy/names.ts";
import { mergesValues } from "../../core/policy/policy.ts";
import { NOT_AN_OBJECT, notANumber, textOf } from "../../core/policy/stored.ts";
import { checkIncarnationCapacity } from "../../core/store/capacity.ts";
import type { LocalWrite } from "../../core/store/change.ts";
import { checkWrite, isIncrement } from "../../core/store/local-write.ts";
import { lostMembersError } from "../../core/store/quarantine.ts";
import type { Store } from "../../core/store/store.ts";
import type { Applied, CollectionDots, Operation } from "./input.ts";

type Apply = () => Applied | undefined;

/** Applies an operation to the key's own entry. */
type ApplyOwn = (operation: Operation) => Applied | undefined;

const NO_TTL: Ttl = { version: 0, expiresAtMs: 0 };

export function concernsCollection(store: Store, { key, collection }: Operation): boolean {
  return collection !== undefined || store.collections.has(key) || store.quarantine.hasLostMembers(key);
}

export class CollectionOperation {
  readonly #store: Store;
  readonly #operation: Operation;
  readonly #nowMs: number;
  readonly #applyOwn: ApplyOwn;
  readonly #writer: CollectionWriter;
  #state: KeyState;
  /** The policy under which the key's plain object or array becomes a base. */
  #adopts: PolicyName | undefined;

  constructor(store: Store, operation: Operation, nowMs: number, applyOwn: ApplyOwn) {
    this.#store = store;
    this.#operation = operation;
    this.#nowMs = nowMs;
    this.#applyOwn = applyOwn;
    this.#writer = new CollectionWriter(store, operation.key, nowMs);
    this.#state = pendingState(store, operation.key, nowMs);
  }

  /** Throws ConcordError. `at`: the operation's index in its request. */
  plan(at: number): Apply | undefined {
    const { key, touch, condition, collection: request } = this.#operation;
    const isDamaged = !this.#state.isPlain && this.#store.quarantine.hasLostMembers(key);
    if (!isDamaged && this.#isOrdinary) return undefined;
    checkIncarnationCapacity(this.#store);
    if (request?.continuesClearing === true) return () => (this.#writer.continueClearing() ? this.#applied(undefined, true) : undefined);
    if (request?.write?.dropsLost === true) return () => (this.#removeLost() ? this.#applied() : undefined);
    if (isDamaged) return this.#planOverDamage();
    if (condition !== undefined || request?.write !== undefined) this.#store.quarantine.checkKnown(key);
    if (condition !== undefined && !isMetBy(condition, this.#state.exists ? () => this.#state.tag : undefined))
      throw new ConcordError("condition-failed", unmetText(condition), { operation: at });
    const apply = this.#planKind();
    const { expiredUntilMs, source } = this.#state;
    if (expiredUntilMs === undefined || (touch !== undefined && source === undefined)) return apply;
    return () => {
      this.#writer.removeExpired(expiredUntilMs);
      return apply();
    };
  }

  /** Only an operation that does not depend on the present members can run while some are lost. It removes the lost ones too. */
  #planOverDamage(): Apply {
    const { key, write, touch, condition, collection: request } = this.#operation;
    const isWhole = request?.write === undefined ? write === undefined || !isIncrement(write) : request.write.replaces === true;
    if (!isWhole || (touch ?? condition ?? request?.changed ?? this.#seen) !== undefined) throw lostMembersError(key);
    const apply = this.#planKind();
    return () => {
      this.#removeLost();
      return apply() ?? this.#applied();
    };
  }

  /** Returns false if no member is lost. */
  #removeLost(): boolean {
    const { quarantine } = this.#store;
    const keys = quarantine.lostMembers(this.#operation.key);
    for (const key of keys) {
      const change = this.#store.remove(key, undefined, this.#nowMs);
      if (change !== undefined) this.#writer.entries.push({ key, gone: change.entry.gone });
      quarantine.giveUp(key);
    }
    return keys.length > 0;
  }

  #planKind(): Apply {
    const { write, touch, collection: request } = this.#operation;
    if (request?.write !== undefined) return this.#planChanges(request.write, request.expiresAtMs);
    if (touch !== undefined) return this.#planTouch(touch.expiresAtMs);
    return write === undefined ? this.#planDelete() : this.#planValue(write);
  }

  /** The key has no member entries, and this operation will write none. */
  get #isOrdinary(): boolean {
    const { key, touch, collection: request } = this.#operation;
    if (this.#state.summary !== undefined || request?.write !== undefined || request?.seen !== undefined) return false;
    if (touch !== undefined && (this.#state.base === undefined || mergesValues(this.#store.policies.of(key)))) return true;
    return this.#whyWhole("hash") !== undefined;
  }

  /** Why the key cannot have member entries of this type; undefined if it can. */
  #whyWhole(type: CollectionType): string | undefined {
    const { key, collection: request } = this.#operation;
    if (this.#state.summary !== undefined) return undefined;
    if (key.length > COLLECTION_KEY_BYTES_MAX) return `its name has over ${COLLECTION_KEY_BYTES_MAX} bytes`;
    if (this.#store.policies.of(key) === "agreed") return "it is under an agreed prefix";
    if (request?.peers === "older") return "a member of the cluster last ran version 0.2.0 or older; upgrade it, or forget it";
    // A list cannot be stored whole, and is not refused because of a peer whose version was never learnt.
    const mayWait = type === "hash" || type === "set";
    return request?.peers === "unknown" && mayWait ? "a member of the cluster has not answered yet" : undefined;
  }

  /** What the client had read; undefined if its write applies to everything that the key holds. */
  get #seen(): readonly Dot[] | undefined {
    const { write, observed, collection } = this.#operation;
    return collection?.seen ?? observed ?? write?.observed;
  }

  /** A collection's token names members, which the key's own entry must not record as seen. */
  get #observedOwn(): readonly Dot[] | undefined {
    const { write, observed, collection } = this.#operation;
    const seen = collection?.seen;
    return seen === undefined ? (observed ?? write?.observed) : dotsOf(this.#state.own).filter((dot) => isCovered(seen, dot));
  }

  #planTouch(expiresAtMs: number): Apply {
    if (this.#state.isPlain || (this.#state.summary === undefined && this.#state.source === undefined))
      return () => this.#applyOwn({ key: this.#state.key, write: undefined, touch: { expiresAtMs } });
    if (this.#state.source === undefined) return () => undefined;
    return () => {
      this.#setTtl(this.#state.ttl, expiresAtMs);
      return this.#applied();
    };
  }

  #planDelete(): Apply {
    const { key, exists } = this.#state;
    const hadLostMembers = this.#store.quarantine.hasLostMembers(key);
    const removeMembers = this.#planRemoval();
    return () => {
      this.#own({ key, write: undefined, observed: this.#observedOwn });
      removeMembers();
      return this.#writer.entries.length > 0 ? this.#applied(undefined, !exists && !hadLostMembers) : undefined;
    };
  }

  #planRemoval(): () => void {
    const [seen, { summary }] = [this.#seen, this.#state];
    if (summary === undefined || seen?.length === 0) return () => undefined;
    const hasSeenAll = [...summary.writers].every(([incarnation, { highest }]) => isCovered(seen ?? [], { incarnation, counter: highest }));
    if (seen === undefined || hasSeenAll) return () => this.#writer.clear();
    checkChangeCount(valueCount(summary));
    return () => this.#writer.removeSeen(({ dot }) => isCovered(seen, dot));
  }

  #planValue(write: LocalWrite): Apply {
    const { key } = this.#state;
    const parts = write.increments === undefined ? write.parts : "fields";
    if (parts !== undefined && this.#state.isPlain) {
      const state = pendingState(this.#store, key, this.#nowMs, parts);
      if (state.base !== undefined) [this.#state, this.#adopts] = [state, parts];
    }
    const { source } = this.#state;
    const type = parts === undefined ? source?.type : parts === "fields" ? "hash" : "set";
    if (write.increments !== undefined) {
      if (this.#state.isPlain || (source ?? { type }).type !== "hash") throw new ConcordError("invalid", NOT_AN_OBJECT);
      const changes = [...write.increments].map(([name, by]): MemberChange => ({ kind: "increment", name: bytesOfText(name), by }));
      return this.#planChanges({ type: "hash", changes }, write.expiresAtMs || undefined);
    }
    if (write.increment !== undefined && source !== undefined) throw new ConcordError("invalid", notANumber(write.increment));
    const isJson = write.contentType === "" && write.increment === undefined;
    const members = type !== undefined && isJson && this.#whyWhole(type) === undefined ? membersInJson(type, textOf(write)) : undefined;
    // A collection cannot be empty, so `{}` and `[]` are stored as plain values unless the client has removed the last members.
    const isRemoval = this.#operation.collection?.changed !== undefined && this.#seen !== undefined;
    if (members !== undefined && (members.length > 0 || isRemoval)) return this.#planDifference(type!, members, write);
    const own = { ...write, observed: this.#observedOwn };
    checkWrite(this.#store.planWrite(key, own, this.#nowMs));
    const removeMembers = this.#planRemoval();
    return () => {
      const applied = this.#own({ key, write: own })!;
      removeMembers();
      return { ...this.#applied(), dots: applied.dots };
    };
  }

  #planDifference(type: CollectionType, members: readonly Held[], write: LocalWrite): Apply {
    const [seen, { source, ttl }] = [this.#seen, this.#state];
    // Comparing a small value with a huge collection would take longer than replacing it.
    const replaces = source?.type !== type || (seen === undefined && source.count > 2 * members.length + 10_000);
    const current = replaces ? emptySource(type) : source;
    if (seen !== undefined) checkChangeCount(current.count);
    const wanted = {
      members,
      seen,
      changed: this.#operation.collection?.changed,
      expiries: write.expiries,
      wasOvertaken: this.#overtaken(type, seen),
    };
    const isTtlKept = !replaces && write.keptExpiryMs === ttl.expiresAtMs;
    return this.#planChanges(
      { type, replaces, changes: differenceTo(current, wanted, this.#nowMs) },
      isTtlKept ? undefined : write.expiresAtMs,
    );
  }

  /** Looks in the base and among the values that this node has recently seen removed. A member that is in neither counts as new. */
  #overtaken(type: CollectionType, seen: readonly Dot[] | undefined): Wanted["wasOvertaken"] {
    if (seen === undefined || seen.length === 0) return () => false;
    const { key, base } = this.#state;
    const removals = this.#store.recentRemovals.under(memberKey(key, type, ""));
    const isUnseen = (dots: readonly Dot[]): boolean => dots.some((dot) => !isCovered(seen, dot));
    return (member) => {
      const entryKey = memberKey(key, type, member.id);
      const removal = removals.get(entryKey)?.findLast(({ dot }) => isCovered(seen, dot));
      if (removal === undefined) {
        const old = base?.get(member.id);
        return old !== undefined && isUnseen(dotsOf(this.#store.read(entryKey))) && isSame({ type }, old, member);
      }
      const { dot, by, written } = removal;
      if (written?.value === undefined || !isUnseen(by)) return false;
      const old = memberIn(type, member.id, [{ ...written, value: written.value, dot, expiresAtMs: 0, digest: "" }], 0);
      return old !== undefined && isSame({ type }, old, member);
    };
  }

  /** `expiresAtMs`: undefined keeps the key's TTL. */
  #planChanges({ type, changes, replaces = false }: CollectionWrite, expiresAtMs: number | undefined): Apply {
    const { source, isPlain } = this.#state;
    if (!replaces && (isPlain || (source !== undefined && source.type !== type))) throw wrongType();
    const current = replaces ? undefined : source;
    const suffix = (): string => suffixOf(this.#store.options.random.uint32());
    const plan = planChanges(current ?? emptySource(type), { changes, replaces }, { nowMs: this.#nowMs, suffix });
    const result = { count: plan.result.count, outcomes: plan.steps };
    const isIdle = !replaces && plan.steps.every(({ before, after }) => before === undefined && after === undefined);
    const ttl = current === undefined ? NO_TTL : this.#state.ttl;
    const changesTtl = expiresAtMs !== undefined && expiresAtMs !== ttl.expiresAtMs;
    if (isIdle && (current === undefined || !changesTtl)) return () => this.#applied(result, true);
    const whyWhole = this.#whyWhole(type);
    const apply =
      whyWhole === undefined
        ? () => this.#applySteps(plan, current, ttl, expiresAtMs)
        : this.#planWhole(plan, whyWhole, current, expiresAtMs);
    return () => {
      apply();
      return this.#applied(result);
    };
  }

  #applySteps({ steps, result }: Plan, current: Source | undefined, ttl: Ttl, expiresAtMs: number | undefined): void {
    const [writer, { base }] = [this.#writer, this.#state];
    const isJoined = current !== undefined && base?.type === current.type;
    if (!isJoined || result.count === 0) writer.removeOwnValue();
    if (current === undefined || (isJoined && result.count === 0)) writer.clear();
    if (result.count === 0 && (current === undefined || isJoined)) return;
    if (isJoined && this.#adopts !== undefined) writer.adoptOwnValue(this.#adopts, ttl);
    for (const step of steps) writer.apply(result.type, step, isJoined ? base : undefined);
    if (result.count === 0) return writer.clear();
    if (expiresAtMs !== undefined && expiresAtMs !== ttl.expiresAtMs) this.#setTtl(ttl, expiresAtMs);
    // An addition copies the deadline, so that it still expires if it outlives a concurrent deletion.
    else if (ttl.expiresAtMs !== 0 && steps.some(({ after }) => after !== undefined)) writer.setDeadline(ttl);
  }

  #setTtl({ version }: Ttl, expiresAtMs: number): void {
    this.#writer.setDeadline(ttlFrom(Math.max(version, 1), expiresAtMs));
    if (this.#state.base !== undefined) this.#own({ key: this.#state.key, write: undefined, touch: { expiresAtMs } });
  }

  /** Writes the changed value as older versions do. Increments stay increments, so that they add up with those of other nodes. */
  #planWhole({ steps, result }: Plan, why: string, current: Source | undefined, expiresAtMs: number | undefined): () => void {
    const { key, ttl } = this.#state;
    const parts = partsPolicyOf(result.type, why);
    const written = new Set(steps.filter(({ change }) => change.kind !== "increment").map(({ id }) => id));
    const counted = steps.filter(({ id }) => !written.has(id));
    const before = new Map(counted.toReversed().map((step) => [step.id, step.before]));
    const members = [...result.walk(ALL_BY_NAME)].flatMap((member) => (before.has(member.id) ? (before.get(member.id) ?? []) : member));
    const keptExpiryMs = expiresAtMs === undefined && current !== undefined ? ttl.expiresAtMs : undefined;
    const expiries = changedExpiries(steps.filter(({ id }) => written.has(id)));
    // Naming a field makes it a new write even if its value is the same, so that it wins over earlier concurrent ones.
    for (const { id, before: old, after } of result.type === "hash" ? steps : [])
      if (written.has(id) && after !== undefined && old?.value.equals(after.value) === true)
        expiries.set(textOfBytes(after.name), result.get(id)?.expiresAtMs ?? 0);
    const value = Buffer.from(collectionJson(result.type, members), "utf8");
    const write = { contentType: "", value, parts, expiries, expiresAtMs: keptExpiryMs ?? expiresAtMs ?? 0, keptExpiryMs };
    checkWrite(this.#store.planWrite(key, write, this.#nowMs));
    const isIncrementOnly =
      written.size === 0 && counted.length > 0 && expiresAtMs === undefined && (current !== undefined || !this.#state.exists);
    return () => {
      if (current === undefined && this.#state.exists && this.#state.base?.type !== result.type) this.#writer.removeOwnValue();
      if (!isIncrementOnly) this.#own({ key, write });
      for (const increments of incrementsIn(counted)) this.#own({ key, write: { contentType: "", value, expiresAtMs: 0, increments } });
    };
  }

  #own(operation: Operation): Applied | undefined {
    const applied = this.#applyOwn(operation);
    if (applied !== undefined) this.#writer.entries.push({ key: applied.key, gone: applied.gone });
    return applied;
  }

  /** A removal leaves no member with its dot. The token must still cover it, so that another node catches up before it answers. */
  #seenAfter(state: KeyState): Dot[] {
    const { context, incarnation, counter } = this.#store;
    const seen = state.seenDots(context);
    if (incarnation === undefined || this.#writer.entries.length === 0) return seen;
    return [...seen.filter((dot) => dot.incarnation !== incarnation), { incarnation, counter }];
  }

  /** `isSilent`: clients see no change. */
  #applied(result?: CollectionResult, isSilent = false): Applied {
    const { key, own: before } = this.#state;
    const state = pendingState(this.#store, key, this.#nowMs);
    if (result !== undefined && state.base !== undefined && state.summary !== undefined && !isSilent)
      rememberCount(state.tag, result.count);
    // As for a plain value, writing what the key already holds is reported as a change.
    const isChanged = !isSilent || this.#operation.write !== undefined;
    const dots: CollectionDots = Object.assign(this.#seenAfter(state), { state, result, isChanged });
    return { key, before, after: state.own, gone: [], dots, entries: this.#writer.entries, isSilent };
  }
}

/** Groups the increments so that no field occurs twice in a group. */
function incrementsIn(steps: readonly Step[]): Map<string, string>[] {
  const groups: Map<string, string>[] = [];
  for (const { change } of steps) {
    const name = textOfBytes(Buffer.from(change.name));
    if (groups.at(-1)?.has(name) !== false) groups.push(new Map());
    if (change.kind === "increment") groups.at(-1)!.set(name, String(change.by));
  }
  return groups;
}
