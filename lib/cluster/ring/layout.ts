/**
 * This node's layout of the ring: the table of holders (table.ts), the ring's settings, and the zones (zones.ts). Nodes exchange their
 * layouts in pings, and adopt the parts that are newer.
 *
 * A change is written with the current batch, so no other node and no client sees its effects before it is durable.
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
  type ZoneEntry,
} from "../../core/wire/ring-report.ts";
import { COPIES_MAX } from "../../core/partitions/slots.ts";
import { compareTables, decodeTable, encodeTable, type NodeId, type Table } from "./table.ts";
import { ZoneList, type ZoneOptions } from "./zones.ts";

/** What decides which of two tables wins. */
type Rank = Pick<RingLayout, "origin" | "version" | "hash">;

/** The row that is stored beside the table. */
interface Note {
  readonly settings: RingSettings;
  /** The `--copies` of the start that wrote the note. */
  readonly copiesFlag: number;
  readonly zones: readonly ZoneEntry[];
}

/** The version of the table of a lone founder. */
const FOUNDING_VERSION = 1;

/** Positive if `one` wins, and zero if both are the same table. */
export function compareLayouts(one: Rank, other: Rank): number {
  if (one.origin === other.origin) return compareTables(one, other);
  // Two rings meet when a wiped node has founded its own before its cluster reached it. The established ring must win.
  const isOneAlone = one.version === FOUNDING_VERSION;
  const isOtherAlone = other.version === FOUNDING_VERSION;
  if (isOneAlone !== isOtherAlone) return isOneAlone ? -1 : 1;
  // An origin starts with the time of founding, so the older ring wins.
  return one.origin < other.origin ? 1 : -1;
}

/** For settings of the same ring. Two nodes can make the same revision, and then the greater number of copies wins. */
function isNewer(one: RingSettings, other: RingSettings): boolean {
  return one.revision === other.revision ? one.copies > other.copies : one.revision > other.revision;
}

function encodeNote({ settings, copiesFlag, zones }: Note): Uint8Array {
  const writer = new ByteWriter();
  writeRingSettings(writer, settings);
  writer.varint(copiesFlag);
  // A release without zones ignores the rest of the note.
  if (zones.length > 0) writeZones(writer, zones);
  return writer.copy();
}

function decodeNote(bytes: Uint8Array): Note {
  const reader = new ByteReader(bytes);
  const settings = readRingSettings(reader);
  const copiesFlag = reader.varint(COPIES_MAX);
  const zones = reader.left === 0 ? [] : readZones(reader);
  return { settings, copiesFlag, zones };
}

export class Layout {
  readonly zoneList: ZoneList;
  readonly #stores: PartitionStores;
  /** The `--copies` of this start. */
  readonly #copiesFlag: number;
  /** The table and the settings are both undefined until this node has founded or joined a ring. */
  #table: Table | undefined;
  #settings: RingSettings | undefined;
  #events: Output[] = [];

  constructor(stores: PartitionStores, options: ZoneOptions & { readonly copies: number }) {
    this.#stores = stores;
    this.#copiesFlag = options.copies;
    if (stores.table === undefined || stores.note === undefined) {
      this.zoneList = new ZoneList([], undefined, options);
      return;
    }
    this.#table = decodeTable(stores.table);
    const note = decodeNote(stores.note);
    this.#settings = note.settings;
    this.zoneList = new ZoneList(note.zones, this.#table, options);
    // Only a changed flag is a request. Otherwise each restart would undo a change made on the running cluster.
    if (note.copiesFlag !== this.#copiesFlag) this.setCopies(this.#copiesFlag);
  }

  get table(): Table | undefined {
    return this.#table;
  }

  get origin(): string | undefined {
    return this.#settings?.origin;
  }

  /** The wanted number of copies. The table follows it (table-editor.ts). */
  get copies(): number {
    return this.#settings?.copies ?? this.#copiesFlag;
  }

  /** The layout to send to a peer whose last known layout is `theirs`. It includes the table only if the peer needs it. */
  report(theirs: Rank | undefined): RingLayout | undefined {
    if (this.#table === undefined) return undefined;
    const own = { ...this.#settings!, version: this.#table.version, hash: this.#table.hash };
    const needsTable = theirs === undefined || compareLayouts(own, theirs) > 0;
    return needsTable ? { ...own, table: this.#stores.table } : own;
  }

  isSameRing({ layout, partitions }: RingReport): boolean {
    return layout !== undefined && layout.origin === this.origin && partitions === this.#stores.partitions;
  }

  hasSameTable(theirs: Rank | undefined): boolean {
    return theirs !== undefined && theirs.origin === this.origin && compareTables(theirs, this.#table!) === 0;
  }

  /** Starts a new ring. */
  found(table: Table, origin: string): void {
    this.#setSettings({ origin, copies: table.copies, revision: 0 });
    this.#setTable(table, { isOwn: true });
  }

  /** Adopts what is newer in a peer's layout. Returns whether anything has changed. Throws `malformed`. */
  merge(theirs: RingLayout, partitions: number): boolean {
    const { origin, copies, revision } = theirs;
    const table = this.#winningTable(theirs, partitions);
    // The settings of another ring come only with its table.
    const adoptsSettings = origin === this.#settings?.origin ? isNewer(theirs, this.#settings) : table !== undefined;
    if (adoptsSettings) this.#setSettings({ origin, copies, revision });
    if (table === undefined) return adoptsSettings;

    if (partitions !== this.#stores.partitions) this.#stores.repartition(partitions);
    this.#setTable(table, { isOwn: false });
    return true;
  }

  /** Replaces the table by this node's edit of it. Returns whether it differs. */
  edit(table: Table): boolean {
    if (table === this.#table) return false;
    this.#setTable(table, { isOwn: true });
    return true;
  }

  /** The number is kept beside the table, so that it survives if the edit that applies it loses to another. */
  setCopies(copies: number): void {
    const known = this.#settings;
    if (known === undefined) return;
    const revision = copies === known.copies ? known.revision : known.revision + 1;
    this.#setSettings({ ...known, copies, revision });
  }

  /** Call before the table is edited. Returns whether the list of zones has changed. */
  updateZones(selfId: NodeId, live: readonly { readonly id: NodeId }[], now: Now): boolean {
    const hasChanged = this.zoneList.update(selfId, live, this.#table, now);
    if (hasChanged && this.#settings !== undefined) this.#saveNote(this.#settings);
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

  /** The peer's table, if it was sent, has the reported number of partitions, and wins against this node's. */
  #winningTable(theirs: RingLayout, partitions: number): Table | undefined {
    if (theirs.table === undefined) return undefined;
    const table = decodeTable(theirs.table);
    if (table.partitions !== partitions) return undefined;
    if (this.#table === undefined) return table;
    const own = { ...this.#table, origin: this.origin! };
    return compareLayouts({ ...table, origin: theirs.origin }, own) > 0 ? table : undefined;
  }

  #setSettings(settings: RingSettings): void {
    this.#settings = settings;
    this.#saveNote(settings);
  }

  #saveNote(settings: RingSettings): void {
    this.#stores.setNote(encodeNote({ settings, copiesFlag: this.#copiesFlag, zones: this.zoneList.entries }));
  }

  #setTable(table: Table, { isOwn }: { readonly isOwn: boolean }): void {
    this.#table = table;
    this.#stores.setTable(encodeTable(table));
    const { version, nodes, copies } = table;
    this.#events.push({ type: "event", event: { kind: "ring-table", version, nodes: nodes.length, copies, isOwn } });
  }
}
