/**
 * Decides this node's edits of the layout table. An edit may lose to another node's, so each is derived from lasting facts (the member
 * list, the zones, the wanted number of copies, and whether this node is leaving) and is repeated until the table agrees with them.
 *
 * Whether a member is up is never a reason for an edit.
 */
import type { Now } from "../../core/ports.ts";
import type { PlacementDeps } from "../replica/placement.ts";
import {
  hasNode,
  withCopies,
  withNode,
  withoutNode,
  withReplacedNode,
  withZones,
  type NodeId,
  type Table,
  type TableNode,
  type Zones,
} from "./table.ts";
import type { ZoneList } from "./zones.ts";

/** How long the assignments of a replaced member are kept for the new node at its address. */
const HEIR_MS = 30_000;

/** How long a new node waits to learn whether the holder that advertises the same address is another running node. */
const SAME_ADDRESS_MS = 3_000;

/** Two nodes on copies of one folder share an id until they meet, and would otherwise overwrite each other's address without a pause. */
const ADDRESS_EVERY_MS = 10_000;

type Standing = "member" | "replaced" | "gone";

export class TableEditor {
  readonly #node: PlacementDeps;
  readonly #zoneList: ZoneList;
  /** The last table that was found to suit the zones. Checking one takes milliseconds. */
  #placed: { readonly table: Table; readonly zones: Zones } | undefined;
  /** When each assigned node was first seen to be replaced. */
  readonly #replacedMs = new Map<NodeId, number>();
  #unassignedSinceMs: number | undefined;
  #addressMs = -Infinity;

  constructor(node: PlacementDeps, zoneList: ZoneList) {
    this.#node = node;
    this.#zoneList = zoneList;
  }

  /** Returns the same table if it needs no edit. A table always keeps one node. */
  next(table: Table, copies: number, isLeaving: boolean, now: Now): Table {
    const { id: ownId } = this.#node.self;
    const { zones } = this.#zoneList;
    let next = isLeaving ? table : this.#withSelf(table, now);
    const gone = next.nodes.filter((node) => node.id !== ownId && this.#mustGo(node, now)).map(({ id }) => id);
    for (const id of isLeaving && hasNode(next, ownId) ? [...gone, ownId] : gone)
      if (next.nodes.length > 1) next = withoutNode(next, id, zones);
    for (const id of this.#replacedMs.keys()) if (!hasNode(next, id)) this.#replacedMs.delete(id);
    return this.#withZones(withCopies(next, copies, zones), now);
  }

  /** The assigned nodes that this node has no contact with, as after the loss of its member list. */
  unknown({ nodes }: Table): TableNode[] {
    const { self, membership } = this.#node;
    const isKnown = ({ id, address }: TableNode) => (membership.findNode({ id, instance: "" }) ?? membership.find(address)) !== undefined;
    return nodes.filter(
      (node) => node.id !== self.id && node.address !== self.address && !isKnown(node) && this.#standingOf(node) === "member",
    );
  }

  /** Needed after a zone has changed, and after an edit by a node that knows no zones. */
  #withZones(table: Table, now: Now): Table {
    const { zones, entries } = this.#zoneList;
    if (entries.length === 0 || this.#zoneList.isWaiting(table, now)) return table;
    if (this.#placed?.table !== table || this.#placed.zones !== zones) this.#placed = { table: withZones(table, zones), zones };
    return this.#placed.table;
  }

  #withSelf(table: Table, { monotonicMs }: Now): Table {
    const self = { id: this.#node.self.id, address: this.#node.self.address };
    const assigned = table.nodes.find(({ id }) => id === self.id);
    if (assigned !== undefined) {
      this.#unassignedSinceMs = undefined;
      if (assigned.address === self.address || monotonicMs - this.#addressMs < ADDRESS_EVERY_MS) return table;
      this.#addressMs = monotonicMs;
      return withReplacedNode(table, self.id, self);
    }
    const former = table.nodes.find(({ id, address }) => address === self.address && !this.#isUp(id));
    if (former === undefined) return withNode(table, self, this.#zoneList.zones);
    this.#unassignedSinceMs ??= monotonicMs;
    const isSure = this.#standingOf(former) !== "member" || monotonicMs - this.#unassignedSinceMs >= SAME_ADDRESS_MS;
    return isSure ? withReplacedNode(table, former.id, self) : table;
  }

  #mustGo(node: TableNode, { monotonicMs }: Now): boolean {
    const standing = this.#standingOf(node);
    if (standing !== "replaced") this.#replacedMs.delete(node.id);
    else if (!this.#replacedMs.has(node.id)) this.#replacedMs.set(node.id, monotonicMs);
    return standing === "gone" || monotonicMs - (this.#replacedMs.get(node.id) ?? Infinity) >= HEIR_MS;
  }

  #standingOf({ id, address }: TableNode): Standing {
    const { self, membership, members } = this.#node;
    if (this.#isUp(id)) return "member";
    const belongs = members.stateOf(id);
    if (belongs !== undefined) return belongs === "here" ? "member" : belongs === "replaced" ? "replaced" : "gone";
    return address === self.address || membership.find(address)?.isUp === true ? "replaced" : "member";
  }

  #isUp(id: NodeId): boolean {
    return this.#node.membership.findNode({ id, instance: "" })?.isUp === true;
  }
}
