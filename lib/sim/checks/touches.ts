/**
 * Checks what merges do with touched copies (lib/core/store/touches.ts).
 *
 *   touch-brought-back   a value that a client has ended is not shown again: after no merge at that client's node, and nowhere in the end
 *   touch-removed        a merge removes the last copy of a value only if a client has ended that value
 */
import { decodeSiblings } from "../../core/data/codec.ts";
import type { Context } from "../../core/data/context.ts";
import { dotKey, includesDot, type Dot, type DotKey } from "../../core/data/dot.ts";
import { isExpired, latestOf, type Sibling, type Siblings } from "../../core/data/entry.ts";
import { keyFromBytes, type EntryKey } from "../../core/data/layout.ts";
import { compareStamps } from "../../core/data/time.ts";
import { policyOf } from "../../core/policy/stored.ts";
import type { Excuse } from "../excuses.ts";
import type { Events } from "../events.ts";
import type { Shares } from "../shares.ts";
import type { NodeClock } from "../world/clock.ts";
import type { Disk } from "../world/disk.ts";
import type { Losses } from "../world/losses.ts";
import type { Ledger, WriteRecord } from "./ledger.ts";

/** The part of the world that these checks need. */
interface World {
  readonly events: Events;
  readonly ledger: Ledger;
  readonly losses: Losses;
  readonly shares: Shares;
  mayDiscard(dot: Dot): boolean;
  fail(check: string, detail: string): void;
}

interface Machine {
  readonly name: string;
  readonly disk: Disk;
  readonly running: { readonly clock: NodeClock } | undefined;
}

/** A client's write or deletion that has ended a value. */
interface Ending {
  readonly by: WriteRecord;
  readonly atMs: number;
  /** The value had expired at that node, or was gone there. */
  readonly wasOver: boolean;
  /** That node knew that a disk had lost a write of the key, and so recorded the ending exactly. */
  readonly knewOfDamage: boolean;
  /** It learned of such damage only afterwards. */
  isDoubted?: true;
  /** A copy of another node's folder has since replaced that node's own. */
  isReplaced?: true;
}

/** What a node held just before a client's write or deletion. */
export interface Before {
  readonly siblings: Siblings;
  /** The dots of the client's token that had not arrived. */
  readonly unseen: readonly Dot[];
  readonly knowsOfDamage: boolean;
  readonly nowMs: number;
}

export class Touches {
  readonly #world: World;
  /** By the dot of the original write. */
  readonly #endings = new Map<DotKey, Ending[]>();
  /** The deletions that another node has received together with the dots that they remove, as a push brings them. */
  readonly #pushed = new Set<WriteRecord>();

  constructor(world: World) {
    this.#world = world;
  }

  onClientsWrite(by: WriteRecord, { siblings, unseen, knowsOfDamage, nowMs }: Before): void {
    const current = [...siblings.filter((sibling) => !isExpired(sibling, nowMs)).map(writeOf), ...unseen.map((dot) => this.#writeAt(dot))];
    for (const write of new Set(by.observed.map((dot) => this.#writeAt(dot)))) {
      // A touch within another command counts as a client's write, but does not end the value that it copies.
      if (by.sibling !== undefined && write === writeOf(by.sibling)) continue;
      const ending = { by, atMs: this.#world.events.nowMs, wasOver: !current.includes(write), knewOfDamage: knowsOfDamage };
      this.#endings.set(write, [...(this.#endings.get(write) ?? []), ending]);
    }
  }

  /** `known`: the node's context. If a repair has brought a deletion's dot first, nothing in the push tells it from an expired value. */
  onArrived(gone: readonly Dot[], known: Context): void {
    for (const record of gone.flatMap((dot) => this.#world.ledger.find(dot) ?? []))
      if (!known.has(record.dot) && record.observed.every((seen) => includesDot(gone, seen))) this.#pushed.add(record);
  }

  /** The copy may have seen all of this node's writes, so that none counts as lost, and still lack its record of the ended values. */
  onFolderReplaced(node: string): void {
    for (const ending of [...this.#endings.values()].flat()) if (ending.by.node === node) ending.isReplaced = true;
  }

  /** Call this before a merge that brings these copies to a node that knows of damage to their key. */
  onDoubt(node: string, arriving: Siblings): void {
    for (const ending of arriving.flatMap((copy) => this.#endings.get(writeOf(copy)) ?? []))
      if (ending.by.node === node && !ending.knewOfDamage) ending.isDoubted = true;
  }

  /** Call this after a merge that brought copies which were new to the node. `shown`: the value that the key shows now. */
  checkMerged(node: string, key: EntryKey, arrived: Siblings, shown: Sibling | undefined): void {
    for (const write of new Set(arrived.map(writeOf))) {
      const endings = this.#endingsOf(write).filter(({ by }) => by.node === node);
      const excuseOf = (ending: Ending) =>
        this.#whyUnknown(ending) ?? (ending.isReplaced && "ending-forgotten") ?? this.#world.losses.excuseForMove(key, ending.atMs, [node]);
      const binding = this.#judge(endings, excuseOf);
      if (binding !== undefined && shown?.touched !== undefined && writeOf(shown) === write) this.#failRevived(shown, binding);
    }
  }

  /** Checks only one holder of each key, because all are equal. */
  checkEnd(holdersOf: (key: EntryKey) => readonly Machine[]): void {
    const touched = this.#world.ledger.records.filter(({ sibling, state }) => sibling?.touched !== undefined && state === "durable");
    for (const [write, key] of new Map(touched.map((record) => [writeOf(record.sibling!), record.key]))) {
      const holders = holdersOf(key);
      const binding = this.#judge(this.#endingsOf(write), (ending) => this.#whyUnknown(ending) ?? this.#whyUnheard(ending, holders));
      const { disk, running } = holders[0]!;
      const record = disk.entry(key);
      const shown = record && latestOf(decodeSiblings(record), running!.clock.now().wallMs);
      if (binding !== undefined && shown?.touched !== undefined && writeOf(shown) === write) this.#failRevived(shown, binding);
    }
  }

  /** Call this when a node has changed a key by itself during a merge. */
  checkResolved(node: string, key: EntryKey, before: Siblings, after: Siblings, nowMs: number): void {
    const { shares, ledger } = this.#world;
    for (const copy of before) {
      if (isExpired(copy, nowMs) || after.some((other) => writeOf(other) === writeOf(copy))) continue;
      const isEnded = this.#endings.get(writeOf(copy))?.some(({ by }) => by.state !== "void") === true;
      if (!shares.judges("touch-removed", isEnded ? undefined : this.#whyLost(key, copy, nowMs)) || isEnded) continue;
      this.#world.fail("touch-removed", `${node} removed ${ledger.label(copy.dot)} of ${key}, but no client had replaced or deleted it`);
    }
  }

  /** Counts one case, and returns an ending that has no excuse. */
  #judge(endings: readonly Ending[], excuseOf: (ending: Ending) => Excuse | undefined): Ending | undefined {
    if (endings.length === 0) return undefined;
    const binding = endings.find((ending) => excuseOf(ending) === undefined);
    this.#world.shares.judges("touch-brought-back", excuseOf(binding ?? endings[0]!));
    return binding;
  }

  /** Why the client's node may have no record of the ending. */
  #whyUnknown({ by, atMs, wasOver, isDoubted }: Ending): Excuse | undefined {
    if (wasOver) return "deadline-passed";
    return (isDoubted ?? this.#world.losses.excuseFor(by.key, atMs, [by.node])) && "ending-forgotten";
  }

  /**
   * Why the client's node may never have received the copy. Other nodes can remove it only if they see the new value, or a push, and
   * their disks keep that.
   */
  #whyUnheard({ by, atMs, isReplaced }: Ending, holders: readonly Machine[]): Excuse | undefined {
    const isSeen = by.sibling === undefined ? this.#pushed.has(by) : by.sibling.expiresAtMs === 0;
    const names = holders.map(({ name }) => name);
    if (isSeen && this.#world.losses.excuseFor(by.key, atMs, names) === undefined) return undefined;
    const isHolder = names.includes(by.node) && this.#world.losses.excuseForMove(by.key, atMs, [by.node]) === undefined;
    return isHolder && isReplaced === undefined ? undefined : "ending-forgotten";
  }

  /** Why a node may have taken an extension for the copy of an ended value. Both cases need another copy whose TTL has run out. */
  #whyLost(key: EntryKey, copy: Sibling, nowMs: number): Excuse | undefined {
    const values = this.#world.ledger.records.flatMap((record) => (record.key === key ? (record.sibling ?? []) : []));
    const lapsed = values.filter((other) => writeOf(other) === writeOf(copy) && isExpired(other, nowMs + SKEW_MS));
    if (lapsed.length === 0) return undefined;
    if (lapsed.some((other) => firstTtlOf(other) !== firstTtlOf(copy))) return "first-ttl-unseen";
    return values.some((other) => compareStamps(other.stamp, copy.stamp) > 0) ? "later-value" : undefined;
  }

  /** Those that have taken effect. A write under a merge policy includes the values that it replaces, so they may be shown. */
  #endingsOf(write: DotKey): Ending[] {
    const endings = this.#endings.get(write)?.filter(({ by }) => by.sibling === undefined || policyOf(by.sibling) === undefined) ?? [];
    return endings.filter(({ by }) => by.state === "durable" && !this.#world.mayDiscard(by.dot));
  }

  #writeAt(dot: Dot): DotKey {
    const { sibling } = this.#world.ledger.find(dot) ?? {};
    return sibling === undefined ? idOf(dot) : writeOf(sibling);
  }

  #failRevived(shown: Sibling, { by }: Ending): void {
    const { ledger } = this.#world;
    const [name, ender] = [ledger.label(shown.touched!.original), ledger.label(by.dot)];
    this.#world.fail("touch-brought-back", `${keyFromBytes(by.key)} shows ${name} again, which ${ender} had ended, because of a touch`);
  }
}

/** Another node's time may be ahead by this much. */
const SKEW_MS = 2_000;

/** The write that created the value, before any touches. */
function writeOf({ dot, touched }: Sibling): DotKey {
  return idOf(touched?.original ?? dot);
}

/** The write or copy that first gave the value a TTL, on the way to this copy. */
function firstTtlOf({ dot, touched }: Sibling): DotKey {
  return idOf(touched?.expiringSince ?? dot);
}

function idOf({ incarnation, counter }: Dot): DotKey {
  return dotKey(incarnation, counter);
}
