/**
 * Brings the table and this node's copies in line with the members and their reports. A pass founds the ring if there is none, edits the
 * table, applies the rules of moving, and checks a leave.
 *
 * A pass visits every partition, so it runs only when something has scheduled it.
 */
import type { Output } from "../../../core/interface/output.ts";
import { allPartitions } from "../../../core/partitions/slots.ts";
import type { Now } from "../../../core/ports.ts";
import { foundRing, isConverted, whyNotFounding } from "../founding.ts";
import type { RingOptions, RingParts } from "./parts.ts";
import type { RingPeer } from "../peers.ts";
import type { Table } from "../table.ts";

/** Two of the pings that a ring sends to an absent holder. */
const FOUND_AFTER_MS = 2_000;

type ReconcilerDeps = Pick<
  RingParts,
  "node" | "stores" | "layout" | "peers" | "editor" | "copies" | "moves" | "leave" | "announcer" | "alarm"
>;

export class Reconciler {
  /** The peers of this ring that were up in the last pass. */
  live: readonly RingPeer[] = [];
  readonly #deps: ReconcilerDeps;
  readonly #foundAtMs: number;
  #isScheduled = true;
  /** The copies at the end of the last pass. The members are told of any difference. */
  #last = { revision: 0, isDropping: false };
  /** Who served what at the last `ring-routes` event. */
  #routes = "";

  constructor(deps: ReconcilerDeps, options: RingOptions, now: Now) {
    this.#deps = deps;
    this.#foundAtMs = now.monotonicMs + (options.foundAfterMs ?? FOUND_AFTER_MS);
    if (deps.layout.table === undefined && isConverted(deps.stores)) this.#found([], now);
  }

  /** Stays true after the last rows of a copy are removed, until a pass has seen that. */
  get isDropping(): boolean {
    return this.#last.isDropping;
  }

  /** Call when the table, a report or a copy may have changed. */
  schedule(): void {
    this.#isScheduled = true;
  }

  /** One pass may enable the next, as when a leave is given up and the node adds itself to the table again. */
  run(now: Now): Output[] {
    if (!this.#isScheduled) return [];
    const { node, layout, copies } = this.#deps;
    const outputs: Output[] = [];
    while (this.#isScheduled && !node.members.hasLeft) {
      this.#isScheduled = false;
      outputs.push(...this.#pass(now));
    }
    return [...outputs, ...layout.takeEvents(), ...copies.takeEvents(), ...this.#reportRoutes()];
  }

  edit(table: Table): void {
    if (this.#deps.layout.edit(table)) this.#deps.announcer.renew();
  }

  #pass(now: Now): Output[] {
    const { node, stores, layout, peers, editor, copies, moves, leave, announcer } = this.#deps;
    if (layout.updateZones(node.self.id, peers.live, now)) announcer.renew();
    const outputs = layout.table === undefined ? this.#foundIfDue(now) : [];
    const wasLeaving = leave.isLeaving;
    this.live = peers.live.filter(({ report }) => layout.isSameRing(report));
    if (layout.table !== undefined) {
      this.edit(editor.next(layout.table, layout.copies, wasLeaving, now));
      outputs.push(...moves.apply(layout.table, this.live, peers.known, now));
    }
    outputs.push(...leave.check(layout.table, this.live, now));

    const haveCopiesChanged = copies.revision !== this.#last.revision;
    if (haveCopiesChanged || stores.isDropping !== this.#last.isDropping) announcer.renew();
    if (haveCopiesChanged || leave.isLeaving !== wasLeaving) this.schedule();
    this.#last = { revision: copies.revision, isDropping: stores.isDropping };
    return outputs;
  }

  #foundIfDue(now: Now): Output[] {
    const { node, stores, peers, leave, alarm } = this.#deps;
    if (leave.isLeaving || whyNotFounding(node, stores, peers.live) !== undefined) return [];
    if (now.monotonicMs < this.#foundAtMs) return alarm.at(this.#foundAtMs, now);
    this.#found(peers.live, now);
    return [];
  }

  #found(live: readonly RingPeer[], now: Now): void {
    const { node, stores, layout, copies, announcer } = this.#deps;
    const { table, origin } = foundRing(node, stores, layout, live, now);
    if (stores.held().length === 0) for (const partition of allPartitions(table.partitions)) copies.create(partition, "ready", now);
    layout.found(table, origin);
    announcer.renew();
  }

  #reportRoutes(): Output[] {
    const { stores, layout } = this.#deps;
    const readyIn = ({ report }: RingPeer) => report.copies.flatMap(({ partition, state }) => (state === "ready" ? partition : []));
    const own = stores.held().filter((partition) => stores.stateOf(partition) === "ready");
    const routes = [layout.table?.hash, own, ...this.live.map((peer) => [peer.instance, readyIn(peer)])].join(";");
    if (routes === this.#routes) return [];
    this.#routes = routes;
    return [{ type: "event", event: { kind: "ring-routes" } }];
  }
}
