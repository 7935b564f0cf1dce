/**
 * A text that a node publishes to the other members on its pings and pongs. The replica does not interpret it; the server uses it to form
 * the etcd group. A node that sets no report sends nothing.
 */
import type { Output } from "../../core/interface/output.ts";
import type { NodeReport } from "../../core/wire/extras.ts";
import type { Ping } from "../../core/wire/message.ts";
import type { Peer } from "../membership/peer.ts";
import { withPingExtras } from "./ping-extras.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

/** Bounds the reports of nodes that have pinged this one without becoming members. */
const RECEIVED_MAX = 1_024;

export class NodeReports {
  #own: NodeReport | undefined;
  /** By node id, least recently received first. */
  readonly #received = new BoundedMap<string, NodeReport & { readonly instance: string }>(RECEIVED_MAX);
  /** The process and the report version of the last extra ping to each member. */
  readonly #announced = new WeakMap<Peer, string>();

  set(text: string): void {
    if (text !== this.#own?.text) this.#own = { version: (this.#own?.version ?? 0) + 1, text };
  }

  /** The member's latest report. Undefined if it has sent none since this node started, or has restarted without one. */
  of({ id }: Pick<Peer, "id">): string | undefined {
    return this.#received.get(id)?.text;
  }

  /** Call for the pings and pongs of this cluster's nodes. A ping and a pong may overtake each other, so the version decides. */
  receive({ instance, extras }: Ping): void {
    if (extras?.id === undefined) return;
    const { id, report } = extras;
    const known = this.#received.get(id);
    if (known?.instance === instance && known.version > (report?.version ?? 0)) return;
    this.#received.delete(id);
    if (report !== undefined) this.#received.set(id, { ...report, instance });
  }

  /** The members to ping now, so that a changed report does not wait for the next round. */
  takeUninformed(members: readonly Peer[]): Peer[] {
    const own = this.#own;
    if (own === undefined) return [];
    return members.filter((member) => {
      const state = `${member.instance},${own.version}`;
      if (!member.isUp) this.#announced.delete(member);
      if (!member.isUp || member.ping !== undefined || this.#announced.get(member) === state) return false;
      this.#announced.set(member, state);
      return true;
    });
  }

  withReport(outputs: Output[]): Output[] {
    const report = this.#own;
    return report === undefined ? outputs : withPingExtras(outputs, () => ({ report }));
  }
}
