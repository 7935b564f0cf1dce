/**
 * The zone of each node. The list travels beside the layout table and not in it, so a node that knows no zones still reads every table.
 *
 * Only a node itself changes its entry, and the higher revision wins. Each ping carries the whole list, so that all nodes also agree on
 * the zone of a node that is down.
 */
import type { Now } from "../../core/ports.ts";
import type { ZoneEntry } from "../../core/wire/ring-report.ts";
import { hasNode, type NodeId, type Table, type Zones } from "./table.ts";

export interface ZoneOptions {
  /** This node's zone. */
  readonly zone?: string | undefined;
  /** How long the copies stay in place after a node has changed its zone, while other nodes have none. */
  readonly zonesAfterMs?: number | undefined;
}

/** Covers the restart of the next node. Placing the copies after each restart of a rolling change would move many of them twice. */
const ZONES_AFTER_MS = 300_000;

/** Two nodes on copies of one folder share an id until they meet, and would otherwise overwrite each other's entry without a pause. */
const CLAIM_EVERY_MS = 10_000;

export class ZoneList {
  /** Sorted by id. */
  entries: readonly ZoneEntry[];
  /** Replaced whenever the entries change. */
  zones: Zones;
  readonly #options: ZoneOptions;
  /** The entries, and what the peers have reported since the last update. */
  readonly #latest = new Map<NodeId, ZoneEntry>();
  /** The table of the last update. */
  #table: Table | undefined;
  #claimedMs = -Infinity;
  #waitsUntilMs = -Infinity;

  constructor(stored: readonly ZoneEntry[], table: Table | undefined, options: ZoneOptions) {
    this.entries = stored;
    this.zones = zonesOf(stored);
    this.#table = table;
    this.#options = options;
    this.receive(stored);
  }

  receive(entries: readonly ZoneEntry[]): void {
    for (const entry of entries) {
      const known = this.#latest.get(entry.id);
      if (known === undefined || isNewer(entry, known)) this.#latest.set(entry.id, entry);
    }
  }

  /** Applies what was received, and forgets the nodes that are neither in the table nor up. Returns whether the entries have changed. */
  update(selfId: NodeId, live: readonly { readonly id: NodeId }[], table: Table | undefined, now: Now): boolean {
    const before = this.#table;
    this.#table = table;
    this.#claim(selfId, now);
    if (this.#latest.size + this.entries.length === 0) return false;
    const present = new Set([selfId, ...[...live, ...(table?.nodes ?? [])].map(({ id }) => id)]);
    for (const id of this.#latest.keys()) if (!present.has(id)) this.#latest.delete(id);
    const entries = [...this.#latest.values()].sort((one, other) => (one.id < other.id ? -1 : 1));
    if (entries.length === this.entries.length && entries.every((entry, at) => entry === this.entries[at])) return false;
    const zones = zonesOf(entries);
    const hasMoved = entries.some(({ id }) => before !== undefined && hasNode(before, id) && zones.get(id) !== this.zones.get(id));
    if (hasMoved) this.#waitsUntilMs = now.monotonicMs + (this.#options.zonesAfterMs ?? ZONES_AFTER_MS);
    this.entries = entries;
    this.zones = zones;
    return true;
  }

  /** Whether more nodes are expected to restart with a zone. */
  isWaiting({ nodes }: Table, { monotonicMs }: Now): boolean {
    return monotonicMs < this.#waitsUntilMs && this.zones.size > 0 && nodes.some(({ id }) => !this.zones.has(id));
  }

  #claim(id: NodeId, { monotonicMs }: Now): void {
    const { zone = "" } = this.#options;
    const known = this.#latest.get(id);
    if ((known?.zone ?? "") === zone) return;
    if (known !== undefined && monotonicMs - this.#claimedMs < CLAIM_EVERY_MS) return;
    if (known !== undefined) this.#claimedMs = monotonicMs;
    this.#latest.set(id, { id, zone, revision: (known?.revision ?? 0) + 1 });
  }
}

function isNewer(one: ZoneEntry, other: ZoneEntry): boolean {
  return one.revision === other.revision ? one.zone > other.zone : one.revision > other.revision;
}

function zonesOf(entries: readonly ZoneEntry[]): Zones {
  return new Map(entries.flatMap(({ id, zone }) => (zone === "" ? [] : [[id, zone]])));
}
