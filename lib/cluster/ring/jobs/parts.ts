/** The parts that the jobs of a ring share, built in dependency order. */
import type { PartitionStores } from "../../../core/partitions/partition-stores.ts";
import type { Now } from "../../../core/ports.ts";
import type { PlacementDeps } from "../../replica/placement.ts";
import { Alarm } from "../alarm.ts";
import { Announcer } from "../announcer.ts";
import { Background } from "./background.ts";
import { Bundles } from "../bundles.ts";
import { Comparisons } from "../comparisons.ts";
import { Copies, type OnOutput } from "../copies.ts";
import { Layout } from "../layout.ts";
import { RingLeave } from "../leave.ts";
import { Moves } from "../moves.ts";
import { Pace, type PaceOptions } from "../pace.ts";
import { RingPeers } from "../peers.ts";
import { Repairs } from "../repairs.ts";
import { Requests } from "../requests.ts";
import { Scrubs } from "../scrubs.ts";
import { TableEditor } from "../table-editor.ts";
import type { ZoneOptions } from "../zones.ts";

export interface RingOptions extends ZoneOptions, PaceOptions {
  /** The number of copies of a new ring. If it differs from the last start's, it also changes that of an existing ring. */
  readonly copies: number;
  /** How long a node without a table waits before it founds a ring (founding.ts). */
  readonly foundAfterMs?: number | undefined;
}

export class RingParts {
  readonly node: PlacementDeps;
  readonly stores: PartitionStores;
  readonly alarm = new Alarm();

  // Who holds what.
  readonly layout: Layout;
  readonly peers: RingPeers;
  readonly editor: TableEditor;
  readonly moves: Moves;
  readonly leave: RingLeave;
  readonly announcer: Announcer;

  // The work on this node's copies.
  readonly copies: Copies;
  readonly requests: Requests;
  readonly bundles: Bundles;
  readonly repairs: Repairs;
  readonly comparisons: Comparisons;
  readonly scrubs: Scrubs;
  readonly background: Background;
  readonly pace: Pace;

  constructor(stores: PartitionStores, options: RingOptions, node: PlacementDeps, onOutput: OnOutput, now: Now) {
    this.node = node;
    this.stores = stores;
    this.layout = new Layout(stores, options);
    this.peers = new RingPeers(node.membership, this.layout);
    this.pace = new Pace(stores, this.peers, this.alarm, options);
    this.editor = new TableEditor(node, this.layout.zoneList);
    // The pushes are paced per bundle (bundles.ts).
    const copyOptions = { ...node.options, pushEveryMs: 0, mayStart: () => this.repairs.isTurnOffered };
    const deps = { ...node, options: this.pace.limited(copyOptions) };
    this.copies = new Copies(stores, deps, onOutput, now);
    this.moves = new Moves(this.copies, this.layout, node.self);
    this.bundles = new Bundles(node, this.copies, this.layout, this.alarm);
    this.repairs = new Repairs(this.copies, node.options, this.pace, this.alarm);
    this.comparisons = new Comparisons(this.copies);
    this.requests = new Requests(this.copies);
    this.scrubs = new Scrubs(this.copies, now);
    this.background = new Background(this.copies);
    this.leave = new RingLeave(node, stores);
    this.announcer = new Announcer(node, this.alarm);
  }
}
