/**
 * This node's layout: the table, the settings and the zones that it uses. They are written with the current batch, so no other node and no client
 * sees their effects before they are durable.
 */
import { ByteReader, ByteWriter } from "../../core/data/bytes.ts";
import type { Partition } from "../../core/data/placement.ts";
import type { Output } from "../../core/interface/output.ts";
import type { CopyState, PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Now } from "../../core/ports.ts";
import {
  readRingSettings,
  readZones,
  writeRingSettings,
  writeZones,
  type RingLayout,
  type RingReport,
  type RingSettings,
} from "../../core/wire/ring-report.ts";
import { COPIES_MAX } from "../../core/partitions/slots.ts";
import { compareTables, decodeTable, encodeTable, type NodeId, type Table } from "./table.ts";
import { ZoneList, type ZoneOptions } from "./zones.ts";

type Rank = Pick<RingLayout, "origin" | "version" | "hash">;

/**
 * Positive if `one` wins. Tables of different origins meet when a wiped node has founded a ring before its cluster reached it. The
 * established ring must win then: version 1 is a lone founder's, and an origin starts with the time of founding.
 */
export function compareLayouts(one: Rank, other: Rank): number {
  if (one.origin === other.origin) return compareTables(one, other);
  if ((one.version === 1) !== (other.version === 1)) return one.version === 1 ? -1 : 1;
  return one.origin < other.origin ? 1 : -1;
}

export class Layout {
  readonly zoneList: ZoneList;
  readonly #stores: PartitionStores;
  /** The `--copies` of this start. */
  readonly #flag: number;
  #table: Table | undefined;
  #settings: RingSettings | undefined;
  #events: Output[] = [];

  constructor(stores: PartitionStores, options: ZoneOptions & { readonly copies: number }) {
    this.#stores = stores;
    this.#flag = options.copies;
    if (stores.table === undefined || stores.note === undefined) {
      this.zoneList = new ZoneList([], undefined, options);
      return;
    }
    const reader = new ByteReader(stores.note);
    this.#table = decodeTable(stores.table);
    this.#settings = readRingSettings(reader);
    const lastFlag = reader.varint(COPIES_MAX);
    this.zoneList = new ZoneList(reader.left === 0 ? [] : readZones(reader), this.#table, options);
    // Only a changed flag is a request. Otherwise each restart would undo a change made on the running cluster.
    if (lastFlag !== this.#flag) this.setCopies(this.#flag);
  }

  /** Undefined until this node has founded or joined a ring. */
  get table(): Table | undefined {
    return this.#table;
  }

  get origin(): string | undefined {
    return this.#settings?.origin;
  }

  /** The wanted number of copies. The table follows it (table-editor.ts). */
  get copies(): number {
    return this.#settings?.copies ?? this.#flag;
  }

  /** `theirs`: the receiver's last known layout. The table itself is included unless the receiver has it, or a better one. */
  report(theirs: Rank | undefined): RingLayout | undefined {
    if (this.#table === undefined) return undefined;
    const own = { ...this.#settings!, version: this.#table.version, hash: this.#table.hash };
    return theirs !== undefined && compareLayouts(own, theirs) <= 0 ? own : { ...own, table: this.#stores.table };
  }

  isSameRing({ layout, partitions }: RingReport): boolean {
    return layout !== undefined && layout.origin === this.origin && partitions === this.#stores.partitions;
  }

  isSame(theirs: Rank | undefined): boolean {
    return theirs !== undefined && theirs.origin === this.origin && compareTables(theirs, this.#table!) === 0;
  }

  found(table: Table, origin: string): void {
    this.#setSettings({ origin, copies: table.copies, revision: 0 });
    this.#setTable(table, true);
  }

  /** Adopts what is newer in a peer's layout. Returns whether anything has changed. Throws `malformed`. */
  merge({ origin, copies, revision, table: encoded }: RingLayout, partitions: number): boolean {
    const theirs = encoded && decodeTable(encoded);
    const own = this.#table && { ...this.#table, origin: this.origin! };
    const wins = theirs?.partitions === partitions && (own === undefined || compareLayouts({ ...theirs, origin }, own) > 0);
    const known = this.#settings;
    const isNewer = origin === known?.origin ? revision > known.revision || (revision === known.revision && copies > known.copies) : wins;
    if (isNewer) this.#setSettings({ origin, copies, revision });
    if (wins && partitions !== this.#stores.partitions) this.#stores.repartition(partitions);
    if (wins) this.#setTable(theirs, false);
    return wins || isNewer;
  }

  /** Replaces the table by this node's edit of it. Returns whether it differs. */
  edit(table: Table): boolean {
    if (table === this.#table) return false;
    this.#setTable(table, true);
    return true;
  }

  /** The number is kept beside the table, so that it survives if the edit that applies it loses to another. */
  setCopies(copies: number): void {
    const known = this.#settings;
    if (known !== undefined) this.#setSettings({ ...known, copies, revision: known.revision + (copies === known.copies ? 0 : 1) });
  }

  /** Call before the table is edited. Returns whether the list of zones has changed. */
  updateZones(selfId: NodeId, live: readonly { readonly id: NodeId }[], now: Now): boolean {
    const hasChanged = this.zoneList.update(selfId, live, this.#table, now);
    if (hasChanged && this.#settings !== undefined) this.#setSettings(this.#settings);
    return hasChanged;
  }

  /** The table and the states are read only at startup, so a scrub cannot find their damage. It writes them again instead. */
  rewriteRows(open: readonly { readonly partition: Partition }[]): void {
    const stores = this.#stores;
    if (this.#table === undefined) return;
    stores.setTable(stores.table!);
    stores.setNote(stores.note);
    for (const { partition } of open) stores.setState(partition, stores.stateOf(partition) as Exclude<CopyState, "dropping">);
  }

  takeEvents(): Output[] {
    return this.#events.splice(0);
  }

  #setSettings(settings: RingSettings): void {
    this.#settings = settings;
    const writer = new ByteWriter();
    writeRingSettings(writer, settings);
    writer.varint(this.#flag);
    // A release without zones ignores the rest of the note.
    if (this.zoneList.entries.length > 0) writeZones(writer, this.zoneList.entries);
    this.#stores.setNote(writer.copy());
  }

  #setTable(table: Table, isOwn: boolean): void {
    this.#table = table;
    this.#stores.setTable(encodeTable(table));
    const { version, nodes, copies } = table;
    this.#events.push({ type: "event", event: { kind: "ring-table", version, nodes: nodes.length, copies, isOwn } });
  }
}
