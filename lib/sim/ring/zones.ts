/**
 * Checks a ring against the zones with which its nodes were started.
 *
 *   spread     until a node changes its zone, every table of every node keeps the copies in different zones
 *   outage     when a zone of a settled ring fails, each partition is ready in another zone
 *   converged  in the end all nodes know all zones, and the table suits them
 */
import type { Replica } from "../../cluster/replica/replica.ts";
import type { Ring } from "../../cluster/ring/ring.ts";
import type { NodeId, Table } from "../../cluster/ring/table.ts";
import type { WorldView } from "../checks/leaves.ts";
import type { Plan } from "../plan.ts";
import { intercept } from "../intercept.ts";

export class ZoneChecks {
  readonly #world: WorldView & { readonly plan: Plan };
  /** By machine: the zone of its last start. */
  readonly #started = new Map<string, string | undefined>();
  readonly #byId = new Map<NodeId, string | undefined>();
  #hasChanged = false;

  constructor(world: WorldView & { readonly plan: Plan }) {
    this.#world = world;
  }

  /** The zone with which the machine starts now. */
  onStart(node: string): string | undefined {
    const { zone } = this.#world.plan.nodes.find(({ name }) => name === node)!;
    this.#started.set(node, zone !== undefined && zone.fromMs <= this.#world.events.nowMs ? zone.name : undefined);
    return this.zoneOf(node);
  }

  zoneOf(node: string): string | undefined {
    return this.#started.get(node);
  }

  /** Call this each time a node starts. */
  watch(node: string, replica: Replica, ring: Ring): void {
    const { nodes } = this.#world.plan;
    if (nodes.every(({ zone }) => zone === undefined)) return;
    let checked: Table | undefined;
    intercept(replica, "step", (step) => {
      const outputs = step();
      const { id } = replica.self;
      // A restart can change a node's zone, and the copy of another node's folder brings that node's id into a different one.
      if (this.#byId.has(id) && this.#byId.get(id) !== this.zoneOf(node)) this.#hasChanged = true;
      this.#byId.set(id, this.zoneOf(node));
      const why = !this.#hasChanged && ring.table !== undefined && ring.table !== checked ? this.#whyNotSpread(ring.table) : undefined;
      if (why !== undefined) this.#world.fail("zones-ignored", `in table ${ring.table!.version} of ${node}, ${why}`);
      checked = ring.table;
      return outputs;
    });
  }

  /** `survivors`: the rings of the nodes in other zones. Call it only if the ring has settled. */
  checkOutage(zone: string, { copies, holders }: Table, survivors: readonly Ring[]): void {
    if (copies === 1 || survivors.length === 0) return;
    const lost = holders.findIndex((_, partition) => !survivors.some(({ stores }) => stores.isServing(partition)));
    if (lost >= 0) this.#world.fail("lost-with-zone", `partition ${lost} is ready only in zone ${zone}`);
    this.#world.coverage.count("zone-outage-survived");
  }

  /** Undefined if the node knows the zone of each node in its table, and the table suits them. */
  whyUnsettled({ table, zones }: Ring): string | undefined {
    if (table!.nodes.some(({ id }) => zones.get(id) !== this.#byId.get(id))) return "a node's zone is not known everywhere";
    return this.#whyNotSpread(table!);
  }

  #whyNotSpread({ nodes, holders }: Table): string | undefined {
    const zoneOf = (id: NodeId): string => this.#byId.get(id) ?? id;
    const crowded = holders.findIndex((ids) => {
      const inZoneOf = (id: NodeId): number => ids.filter((other) => zoneOf(other) === zoneOf(id)).length;
      const most = Math.max(...ids.map(inZoneOf));
      return nodes.some(({ id }) => !ids.includes(id) && inZoneOf(id) < most - 1);
    });
    return crowded < 0 ? undefined : `the copies of partition ${crowded} crowd in one zone`;
  }
}
