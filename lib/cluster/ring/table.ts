/**
 * The layout table: which nodes hold which partitions. A node's place among the holders of a partition is called an assignment.
 *
 * A table is an immutable value, and each edit returns a table with the next version. Of two tables, the one with the higher version wins,
 * and then the one with the higher hash. No consensus is needed, because any two copies of a partition can be merged.
 */
import { ByteReader, ByteWriter, malformed } from "../../core/data/bytes.ts";
import { DEFAULT_DIGEST_KEY, shortHash } from "../../core/data/digest.ts";
import type { Partition } from "../../core/data/placement.ts";
import { assert } from "../../core/errors.ts";
import { COPIES_MAX, allPartitions, isPartitionCount, PARTITIONS_MAX } from "../../core/partitions/slots.ts";
import { assignEvenly } from "./assignments.ts";
import { assignAcrossZones } from "./zone-assignments.ts";

/** A node's persistent id: eight characters, one per byte. */
export type NodeId = string;

export interface TableNode {
  readonly id: NodeId;
  /** The address that the node advertised when it was added. */
  readonly address: string;
}

export interface Table {
  readonly version: number;
  /** The wanted number of holders per partition. With fewer nodes than this, all nodes hold everything. */
  readonly copies: number;
  /** The number of partitions. It never changes. */
  readonly partitions: number;
  readonly nodes: readonly TableNode[];
  /** The holders of each partition, longest-serving first. */
  readonly holders: readonly (readonly NodeId[])[];
  /** The nodes that have left or were replaced, oldest first. */
  readonly removed: readonly NodeId[];
  /** Eight characters that identify the table's contents. */
  readonly hash: string;
}

/** The zones of the nodes that have one. Any other node is a zone of its own. */
export type Zones = ReadonlyMap<NodeId, string>;

const NO_ZONES: Zones = new Map();

const TABLE_NODES_MAX = 1_024;
/** Older removed ids are forgotten. */
export const REMOVED_MAX = 256;

const ID_BYTES = 8;
const ADDRESS_BYTES_MAX = 1_024;

/** Version 1. The result does not depend on the order of `nodes`. */
export function firstTable(nodes: readonly TableNode[], copies: number, partitions: number, zones = NO_ZONES): Table {
  assert(isPartitionCount(partitions), "the number of partitions is a power of two");
  const holders = allPartitions(partitions).map(() => []);
  const sorted = [...nodes].sort((one, other) => (one.id < other.id ? -1 : 1));
  return next(assigned({ version: 0, copies, partitions, nodes: sorted, holders, removed: [] }, zones));
}

/** Adds a node. Returns the same table if the node is already in it. An id that was removed is no longer listed as removed. */
export function withNode(table: Table, node: TableNode, zones = NO_ZONES): Table {
  if (hasNode(table, node.id)) return table;
  return next(assigned({ ...table, nodes: [...table.nodes, node], removed: table.removed.filter((id) => id !== node.id) }, zones));
}

/** Removes a node and lists it as removed. Returns the same table if that is already so. */
export function withoutNode(table: Table, id: NodeId, zones = NO_ZONES): Table {
  if (table.removed.includes(id)) return table;
  return next(assigned({ ...table, nodes: table.nodes.filter((node) => node.id !== id), removed: [...table.removed, id] }, zones));
}

/** Gives all assignments of `old` to `node`; no other assignment moves. With the same id, it only changes the address. */
export function withReplacedNode(table: Table, old: NodeId, node: TableNode, zones = NO_ZONES): Table {
  if (!hasNode(table, old)) return withNode(table, node, zones);
  if (old !== node.id && hasNode(table, node.id)) return withoutNode(table, old, zones);
  return next({
    ...table,
    nodes: table.nodes.map((other) => (other.id === old ? node : other)),
    holders: table.holders.map((ids) => ids.map((id) => (id === old ? node.id : id))),
    removed: [...table.removed, old].filter((id) => id !== node.id),
  });
}

export function withCopies(table: Table, copies: number, zones = NO_ZONES): Table {
  return copies === table.copies ? table : next(assigned({ ...table, copies }, zones));
}

/** Moves assignments so that they suit the zones. Returns the same table if they already do. */
export function withZones(table: Table, zones: Zones): Table {
  const placed = assigned(table, zones);
  const isSame = placed.holders.every((ids, partition) => ids.every((id) => isHolder(table, partition, id)));
  return isSame ? table : next(placed);
}

/** Positive if `one` wins, negative if `other` does, and 0 if they are the same table. */
export function compareTables(one: Pick<Table, "version" | "hash">, other: Pick<Table, "version" | "hash">): number {
  if (one.version !== other.version) return one.version - other.version;
  return one.hash === other.hash ? 0 : one.hash > other.hash ? 1 : -1;
}

export function hasNode(table: Table, id: NodeId): boolean {
  return table.nodes.some((node) => node.id === id);
}

export function isHolder(table: Table, partition: Partition, id: NodeId): boolean {
  return table.holders[partition]!.includes(id);
}

/** The partitions that are assigned to the node, in ascending order. */
export function partitionsOf(table: Table, id: NodeId): Partition[] {
  return allPartitions(table.partitions).filter((partition) => isHolder(table, partition, id));
}

/** About one byte per assignment, plus the ids and addresses. */
export function encodeTable(table: Omit<Table, "hash">): Uint8Array {
  const writer = new ByteWriter();
  for (const number of [table.version, table.copies, table.partitions, table.nodes.length]) writer.varint(number);
  for (const { id, address } of table.nodes) {
    writer.fixedChars(id);
    writer.text(address);
  }
  const positions = new Map(table.nodes.map(({ id }, position) => [id, position]));
  for (const ids of table.holders) for (const id of ids) writer.varint(positions.get(id)!);
  writer.varint(table.removed.length);
  for (const id of table.removed) writer.fixedChars(id);
  return writer.copy();
}

/** Throws `malformed` unless the bytes are a valid table. */
export function decodeTable(bytes: Uint8Array): Table {
  const reader = new ByteReader(bytes);
  const version = reader.varint(2 ** 48);
  const copies = reader.varint(COPIES_MAX);
  const partitions = reader.varint(PARTITIONS_MAX);
  if (copies === 0 || !isPartitionCount(partitions)) throw malformed(`a table with ${copies} copies of ${partitions} partitions`);
  const nodes = Array.from({ length: reader.varint(TABLE_NODES_MAX) }, () => ({
    id: reader.fixedChars(ID_BYTES),
    address: reader.text(ADDRESS_BYTES_MAX),
  }));
  const holders = allPartitions(partitions).map(() =>
    Array.from({ length: Math.min(copies, nodes.length) }, () => nodes[reader.varint(nodes.length - 1)]!.id),
  );
  const removed = Array.from({ length: reader.varint(REMOVED_MAX) }, () => reader.fixedChars(ID_BYTES));
  reader.end();
  if ([[...nodes.map(({ id }) => id), ...removed], ...holders].some((ids) => new Set(ids).size < ids.length))
    throw malformed("a table that lists a node twice");
  return withHash({ version, copies, partitions, nodes, holders, removed });
}

/** Gives each partition its holders. The former ones may include nodes that are no longer in the table. */
function assigned(table: Omit<Table, "hash">, zones: Zones): Omit<Table, "hash"> {
  const { copies, nodes } = table;
  assert(Number.isInteger(copies) && copies >= 1 && copies <= COPIES_MAX, "the number of copies is within its limits");
  assert(nodes.length <= TABLE_NODES_MAX, "the number of nodes is within its limit");
  const positions = new Map(nodes.map(({ id }, position) => [id, position]));
  const before = table.holders.map((ids) => ids.flatMap((id) => positions.get(id) ?? []));
  const names = nodes.map(({ id }) => zones.get(id));
  // A zone has the number of its first node.
  const numbers = names.map((name, position) => (name === undefined ? position : names.indexOf(name)));
  const wanted = Math.min(copies, nodes.length);
  const sharesZones = new Set(numbers).size < nodes.length;
  // `assignAcrossZones` could do both, but it breaks ties differently. Nodes of two releases would make different tables from one edit.
  const holders = sharesZones ? assignAcrossZones(before, numbers, wanted) : assignEvenly(before, nodes.length, wanted);
  return { ...table, holders: holders.map((some) => some.map((position) => nodes[position]!.id)) };
}

function next({ version, copies, partitions, nodes, holders, removed }: Omit<Table, "hash">): Table {
  return withHash({
    version: version + 1,
    copies,
    partitions,
    nodes: nodes.map(({ id, address }) => ({ id, address })),
    holders,
    removed: removed.slice(-REMOVED_MAX),
  });
}

function withHash(table: Omit<Table, "hash">): Table {
  return { ...table, hash: shortHash(DEFAULT_DIGEST_KEY, encodeTable(table)) };
}
