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
import { allPartitions, isPartitionCount, PARTITIONS_MAX } from "../../core/partitions/slots.ts";
import { assignPartitions } from "./assignments.ts";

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

export const COPIES_MAX = 255;
const TABLE_NODES_MAX = 1_024;
/** Older removed ids are forgotten. */
export const REMOVED_MAX = 256;

const ID_BYTES = 8;
const ADDRESS_BYTES_MAX = 1_024;

/** Version 1. The result does not depend on the order of `nodes`. */
export function firstTable(nodes: readonly TableNode[], copies: number, partitions: number): Table {
  assert(isPartitionCount(partitions), "the number of partitions is a power of two");
  const holders = allPartitions(partitions).map(() => []);
  const sorted = [...nodes].sort((one, other) => (one.id < other.id ? -1 : 1));
  return next({ version: 0, copies, partitions, nodes: sorted, holders, removed: [] });
}

/** Adds a node. Returns the same table if the node is already in it. An id that was removed is no longer listed as removed. */
export function withNode(table: Table, node: TableNode): Table {
  if (hasNode(table, node.id)) return table;
  return next({ ...table, nodes: [...table.nodes, node], removed: table.removed.filter((id) => id !== node.id) });
}

/** Removes a node and lists it as removed. Returns the same table if that is already so. */
export function withoutNode(table: Table, id: NodeId): Table {
  if (table.removed.includes(id)) return table;
  return next({ ...table, nodes: table.nodes.filter((node) => node.id !== id), removed: [...table.removed, id] });
}

/** Gives all assignments of `old` to `node`; no other assignment moves. With the same id, it only changes the address. */
export function withReplacedNode(table: Table, old: NodeId, node: TableNode): Table {
  if (!hasNode(table, old)) return withNode(table, node);
  if (old !== node.id && hasNode(table, node.id)) return withoutNode(table, old);
  return next({
    ...table,
    nodes: table.nodes.map((other) => (other.id === old ? node : other)),
    holders: table.holders.map((ids) => ids.map((id) => (id === old ? node.id : id))),
    removed: [...table.removed, old].filter((id) => id !== node.id),
  });
}

export function withCopies(table: Table, copies: number): Table {
  return copies === table.copies ? table : next({ ...table, copies });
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

function next({ version, copies, partitions, nodes, holders, removed }: Omit<Table, "hash">): Table {
  assert(Number.isInteger(copies) && copies >= 1 && copies <= COPIES_MAX, "the number of copies is within its limits");
  assert(nodes.length <= TABLE_NODES_MAX, "the number of nodes is within its limit");
  const ids = nodes.map(({ id }) => id);
  return withHash({
    version: version + 1,
    copies,
    partitions,
    nodes: nodes.map(({ id, address }) => ({ id, address })),
    holders: assignPartitions(holders, ids, copies),
    removed: removed.slice(-REMOVED_MAX),
  });
}

function withHash(table: Omit<Table, "hash">): Table {
  return { ...table, hash: shortHash(DEFAULT_DIGEST_KEY, encodeTable(table)) };
}
