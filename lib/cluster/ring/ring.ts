/**
 * The placement with `--copies`: each partition is held by a few nodes, as the layout table says. PROTOCOL.md explains how it works.
 *
 * This file passes the replica's inputs to the parts of the ring. After any input that may have changed the table, a report or a copy, it
 * settles: it edits the table, applies the rules of moving, starts the next repair, and informs the members.
 */
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Output, RepairProgress, StalledRepair } from "../../core/interface/output.ts";
import type { CopyState, PartitionStores } from "../../core/partitions/partition-stores.ts";
import { allPartitions } from "../../core/partitions/slots.ts";
import type { Now, StorageReader } from "../../core/ports.ts";
import type { CopyMessage, Ping, Summary } from "../../core/wire/message.ts";
import { RING_RECEIPTS_MAX, type RingReport } from "../../core/wire/ring-report.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { ClusterMember } from "../membership/member.ts";
import { refusedOf } from "../repair/puller.ts";
import { LEAVE_TIMEOUT_MS } from "../replica/leave.ts";
import { withPingExtras } from "../replica/ping-extras.ts";
import type { DataInput, DataMessage, Load, PlacementDeps, Placement, PlacementPlan } from "../replica/placement.ts";
import { Alarm } from "./alarm.ts";
import { Announcer } from "./announcer.ts";
import { Bundles, refusalOf } from "./bundles.ts";
import { Comparisons } from "./comparisons.ts";
import { Copies, type RingCopy } from "./copies.ts";
import { foundRing, isConverted, whyNotFounding } from "./founding.ts";
import { Layout } from "./layout.ts";
import { RingLeave } from "./leave.ts";
import { Moves } from "./moves.ts";
import { Pace, type PaceOptions } from "./pace.ts";
import { isReady, RingPeers, type RingPeer } from "./peers.ts";
import { Repairs } from "./repairs.ts";
import { Requests } from "./requests.ts";
import { Scrubs } from "./scrubs.ts";
import { TableEditor } from "./table-editor.ts";
import { COPIES_MAX, hasNode, withoutNode, type Table, type Zones } from "./table.ts";
import { viewMove, viewPartition, type PartitionView, type RingView } from "./view.ts";
import type { ZoneOptions } from "./zones.ts";

export interface RingOptions extends ZoneOptions, PaceOptions {
  /** The number of copies of a new ring. If it differs from the last start's, it also changes that of an existing ring. */
  readonly copies: number;
  /** How long a node without a table waits before it founds a ring (founding.ts). */
  readonly foundAfterMs?: number | undefined;
}

/** Two of the pings that a ring sends to an absent holder. */
const FOUND_AFTER_MS = 2_000;

/** The data of a partitioned node, for the constructor of `Replica`. */
export function onRing(stores: PartitionStores, options: RingOptions): PlacementPlan {
  const open = () => stores.held().flatMap((partition) => stores.get(partition) ?? []);
  return {
    // Any node may need any other. Nodes hold different keys, so they compare their copies and not their summaries.
    peering: { pingsEverybody: true, staysMember: true, isCompared: () => false },
    isNew: () => open().every(({ context }) => context.isEmpty),
    rotateIncarnation: () => open().forEach((store) => store.rotateIncarnation()),
    create: (node, now) => new Ring(stores, options, node, now),
  };
}

/** Undefined if the node is not partitioned. */
export function ringOf({ placement }: { readonly placement: Placement }): Ring | undefined {
  return placement instanceof Ring ? placement : undefined;
}

export class Ring implements Placement {
  readonly stores: PartitionStores;
  readonly data: PartitionStores;
  readonly reader: StorageReader;
  readonly scrubber: Scrubs;
  readonly #copies: Copies;
  readonly #pace: Pace;
  readonly #node: PlacementDeps;
  readonly #alarm = new Alarm();
  readonly #layout: Layout;
  readonly #peers: RingPeers;
  readonly #editor: TableEditor;
  readonly #moves: Moves;
  readonly #bundles: Bundles;
  readonly #repairs: Repairs;
  readonly #comparisons: Comparisons;
  readonly #requests: Requests;
  readonly #leave: RingLeave;
  readonly #announcer: Announcer;
  readonly #foundAtMs: number;
  /** The peers of this ring that were up when it last settled. */
  #live: readonly RingPeer[] = [];
  /** The table, a report or a copy may have changed since then. */
  #isUnsettled = true;
  /** The current input is a client's request, which changes none of them. */
  #isClientStep = false;
  #routes = "";
  #reportNumber = 0;
  /** The report in the ping that is being answered. */
  #pinger: RingReport | undefined;
  /** The copies whose sweep is due. */
  #unswept: RingCopy[] = [];
  #isDropping = false;

  constructor(stores: PartitionStores, options: RingOptions, node: PlacementDeps, now: Now) {
    this.stores = this.data = stores;
    this.reader = stores.reader;
    this.#node = node;
    this.#foundAtMs = now.monotonicMs + (options.foundAfterMs ?? FOUND_AFTER_MS);
    this.#layout = new Layout(stores, options);
    this.#peers = new RingPeers(node.membership);
    this.#pace = new Pace(stores, this.#peers, this.#alarm, options);
    this.#editor = new TableEditor(node, this.#layout.zoneList);
    // The pushes are paced per bundle (bundles.ts).
    const copyOptions = { ...node.options, pushEveryMs: 0, mayStart: () => this.#repairs.isTurnOffered };
    const deps = { ...node, options: this.#pace.limited(copyOptions) };
    this.#copies = new Copies(stores, deps, (copy, output, into, at) => this.#onOutput(copy, output, into, at), now);
    this.#moves = new Moves(this.#copies, this.#layout, node.self);
    this.#bundles = new Bundles(node, this.#copies, this.#layout, this.#alarm);
    this.#repairs = new Repairs(this.#copies, node.options, this.#pace, this.#alarm);
    this.#comparisons = new Comparisons(this.#copies);
    this.#requests = new Requests(this.#copies);
    this.scrubber = new Scrubs(this.#copies, now);
    this.#leave = new RingLeave(node, stores);
    this.#announcer = new Announcer(node, this.#alarm);
    if (this.table === undefined && isConverted(stores)) this.#found([], now);
  }

  /** Undefined until this node has founded or joined a ring. */
  get table(): Table | undefined {
    return this.#layout.table;
  }

  get copies(): readonly RingCopy[] {
    return this.#copies.all;
  }

  /** Identifies the founding of this ring. */
  get origin(): string | undefined {
    return this.#layout.origin;
  }

  get zones(): Zones {
    return this.#layout.zoneList.zones;
  }

  get pace(): Readonly<Pick<Pace, "lacksSpace" | "restedMs">> {
    return this.#pace;
  }

  /** The peers that serve the partition now, best first: responsive before slow, holders before sources, then in the order of the table. */
  serversOf(partition: Partition): ClusterMember[] {
    const holders = this.table?.holders[partition] ?? [];
    const rankOf = ({ id, member }: RingPeer) =>
      (member.status === "alive" ? 0 : 2 * COPIES_MAX) + (holders.includes(id) ? holders.indexOf(id) : COPIES_MAX);
    const servers = this.#live.filter((peer) => peer.member.isUp && isReady(peer, partition));
    return servers.sort((a, b) => rankOf(a) - rankOf(b)).map(({ member }) => member);
  }

  peersServing(key: EntryKey): ClusterMember[] {
    return this.serversOf(this.stores.partitionOf(key));
  }

  /** Those that are assigned the key's partition or have a copy of it; without a table, all. */
  peersHolding(key: EntryKey): ClusterMember[] {
    const copies = this.partition(this.stores.partitionOf(key))?.copies;
    return this.#node.membership.members().filter((member) => copies?.some(({ id }) => id === member.id) !== false);
  }

  /** Undefined without a table. */
  partition(partition: Partition): PartitionView | undefined {
    return this.table && viewPartition(this.#node, this.#copies, this.table, this.#known, partition);
  }

  view(now: Now): RingView {
    const { table } = this;
    const known = this.#known;
    const all =
      table === undefined ? [] : allPartitions(table.partitions).map((at) => viewPartition(this.#node, this.#copies, table, known, at));
    const moves = all.flatMap((view) => {
      const copy = this.#copies.get(view.partition);
      const awaited = copy?.isFrozen === true ? this.#moves.awaitedHolders(copy, table!, this.#live) : undefined;
      return viewMove(view, copy?.puller.progress(now), awaited) ?? [];
    });
    const waiting = table === undefined ? (this.#whyNotFounding() ?? "it is about to found a ring") : undefined;
    return {
      partitions: this.stores.partitions,
      copies: this.#layout.copies,
      table,
      waiting,
      all,
      moves,
      isLeaving: this.#leave.isLeaving,
      waitsForZones: table !== undefined && this.#layout.zoneList.isWaiting(table, now),
    };
  }

  /** A missing table counts as a wanted repair, so that the first clients wait for it. */
  get load(): Load {
    const load = { pushKeys: 0, waitingWrites: 0, waitingReads: 0, wantedPulls: this.table === undefined ? 1 : 0 };
    for (const { pusher, reads, puller } of this.#copies.all) {
      load.pushKeys += pusher.queuedKeys;
      load.waitingWrites += pusher.waitingWrites;
      load.waitingReads += reads.waitingCount;
      load.wantedPulls += puller.scheduledCount;
    }
    return load;
  }

  get isLeaving(): boolean {
    return this.#leave.isLeaving;
  }

  get repairingWith(): string | undefined {
    return this.#repairs.active?.puller.activePeer;
  }

  get repairsEnded(): number {
    return this.#repairs.endedCount;
  }

  get sketchReady(): boolean {
    return this.#copies.all.every(({ sketches }) => sketches.isReady);
  }

  get hasBackgroundWork(): boolean {
    return this.#copies.busy.size > 0 || this.#unswept.length > 0;
  }

  repairing(now: Now): RepairProgress | undefined {
    return this.#repairs.active?.puller.progress(now);
  }

  stalledRepairs(now: Now): readonly StalledRepair[] {
    return this.#repairs.stalled(now);
  }

  /** Only for display. Copies are compared one by one. */
  summary(): Summary {
    const totals = this.stores.durableTotals();
    const root = totals.root.toHash();
    return { root, dotRoot: root, count: totals.count, context: root.slice(0, 8) };
  }

  step(_sender: string | undefined, now: Now, dispatch: () => Output[]): Output[] {
    this.#isClientStep = false;
    this.#pinger = undefined;
    const outputs = dispatch();
    return this.#isClientStep ? outputs : [...outputs, ...this.#settle(now)];
  }

  onInput(input: DataInput, now: Now): Output[] {
    switch (input.type) {
      case "write":
        this.#isClientStep = true;
        this.stores.clientRequests += input.operations.length;
        return this.#requests.write(input, now);
      case "read":
      case "holders":
        this.#isClientStep = true;
        return this.#requests.read(input, now);
      case "continue":
        return this.#onContinue(now);
      case "scrub":
        this.#rewriteOwnRows();
        return this.scrubber.begin(input.reason, now);
      case "scrub-slice":
        return this.scrubber.step(now);
      case "wake":
        this.#alarm.onWake();
        this.#isUnsettled ||= this.#isDropping || this.table === undefined;
        return [];
      default:
        this.#isUnsettled = true;
        return this.#onOperator(input, now);
    }
  }

  onMessage(message: DataMessage, from: string, now: Now): Output[] {
    if (message.kind === "bundle") return this.#bundles.onBundle(from, message, now);
    if (message.kind === "bundle-answer") return this.#bundles.onAnswer(from, message, now);
    // From an unpartitioned node.
    return message.kind === "push" ? [{ type: "reply", message: refusalOf(message) }] : [];
  }

  onPing(ping: Ping, member: ClusterMember, now: Now): Output[] {
    const report = ping.extras?.ring;
    if (ping.kind === "ping" && ping.extras === undefined) return [];
    this.#isUnsettled = true;
    this.#pinger = report;
    const why = this.#whyOtherLayout(report);
    const outputs = this.#node.members.noteLayout(member, ping, why);
    const isFirst = !this.#live.some((peer) => peer.instance === ping.instance);
    if (why !== undefined) this.#peers.remove(member);
    const peer = why === undefined ? this.#peers.receive(member, ping, report!) : undefined;
    if (peer === undefined) return outputs;
    if (isFirst && this.#isOfRing(peer)) this.#announcer.renew(member);
    this.#layout.zoneList.receive(ping.extras?.zones ?? []);
    outputs.push(...this.#adopt(peer, now));
    return this.#isOfRing(peer) ? [...outputs, ...this.#repairs.compare(peer, ping.summary, isFirst, now)] : outputs;
  }

  onTick(now: Now): Output[] {
    this.#isUnsettled = true;
    this.#peers.prune();
    this.#bundles.onTick(now);
    const isPaceNews = this.#pace.onTick();
    if (isPaceNews || this.table === undefined) this.#announcer.renew();
    const outputs = this.#copies.runEach(now, (copy) => [...copy.onTick(now), ...copy.scrubber.onTick()]);
    outputs.push(...this.#copies.runEach(now, (copy) => copy.reads.onTick(now)), ...this.scrubber.step(now), ...this.#pingAbsent(now));
    if (this.#unswept.length === 0) this.#unswept = this.#copies.all;
    return [...outputs, ...this.#sweepNext(now)];
  }

  withExtras(outputs: Output[]): Output[] {
    let shared: Omit<RingReport, "layout"> | undefined;
    return withPingExtras(outputs, (output) => {
      shared ??= {
        number: ++this.#reportNumber,
        partitions: this.stores.partitions,
        copies: this.#copies.report(),
        receipts: this.#copies.all.flatMap(({ puller }) => puller.receipts.issued).slice(0, RING_RECEIPTS_MAX),
      };
      const theirs = output.type === "reply" ? this.#pinger : this.#peers.at(output.to)?.report;
      const { entries: zones } = this.#layout.zoneList;
      const ring = { ...shared, layout: this.#layout.report(theirs?.layout) };
      return { ring, ...(zones.length > 0 && { zones }), ...(this.#pace.isIdle && { isIdle: true }) };
    });
  }

  endBatch(now: Now): Output[] {
    const outputs = this.#bundles.flush(now);
    return this.#isDropping ? [...outputs, ...this.#pace.dropSome(now)] : outputs;
  }

  /** The pinger compares no summaries in a ring; `onPing` compares the copies. */
  onDiffers(): void {}

  startRepair(): Output[] {
    return [];
  }

  onInSync(): void {}

  onPeerDown(peer: string, now: Now): Output[] {
    this.#isUnsettled = true;
    this.#bundles.onPeerDown(peer);
    return this.#copies.runEach(now, (copy) => {
      copy.differsSinceMs.delete(peer);
      return copy.onPeerDown(peer, now);
    });
  }

  onPeerFailed(peer: string, now: Now): Output[] {
    return this.#copies.runEach(now, (copy) => copy.reads.onPeerFailed(peer));
  }

  onProgress(exchange: number, now: Now): void {
    this.#bundles.onProgress(exchange, now);
    for (const copy of this.#copies.all) copy.onProgress(exchange, now);
  }

  #onOperator(
    input: Extract<DataInput, { type: "repair" | "compare" | "forget" | "leave" | "set-copies" | "declare-lost" }>,
    now: Now,
  ): Output[] {
    const { table } = this;
    const peerAt = (address: string) => this.#live.find(({ member }) => member.address === address);
    switch (input.type) {
      case "repair":
        this.#repairs.request(input.peer, peerAt(input.peer), input.acceptsRemovals === true, now);
        return [];
      case "compare":
        return this.#comparisons.begin(input.peer, peerAt(input.peer), input.ticket);
      case "forget":
        return this.#forget(input.id, input.address, now);
      case "leave":
        return input.withoutProof === true
          ? this.#node.pings.leave(now)
          : this.#leave.begin(input.timeoutMs ?? LEAVE_TIMEOUT_MS, table, this.zones, this.#live, now);
      case "set-copies":
        if (Number.isInteger(input.copies) && input.copies >= 1 && input.copies <= COPIES_MAX) this.#layout.setCopies(input.copies);
        return [];
      case "declare-lost":
        return [{ type: "event", event: { kind: "declared-lost", partitions: this.#moves.declareLost(input.partitions, this.#live) } }];
    }
  }

  #forget(id: string, address: string, now: Now): Output[] {
    const { self, members, pings } = this.#node;
    const { table } = this;
    // A holder that the member list does not know has no row from which table-editor.ts could derive this edit.
    const gone = table?.nodes.find((node) => node.id !== self.id && members.stateOf(node.id) === undefined && node.address === address);
    if (gone !== undefined && table!.nodes.length > 1) this.#edit(withoutNode(table!, gone.id, this.zones));
    // A member that has never answered here has no id, although the others may list it, and it may have assignments.
    const rows = id === "" ? members.rows.filter((row) => row.id !== self.id && row.addresses.includes(address)) : [];
    return [id, ...rows.map((row) => row.id)].flatMap((one) => pings.forget(one, address, now));
  }

  /** Turns an output of a copy into outputs of the node. */
  #onOutput(copy: RingCopy, output: Output, into: Output[], now: Now): void {
    if (output.type === "answer-client") {
      const answer = this.#requests.onAnswer(copy, output);
      if (answer !== undefined) into.push(answer);
    } else if (output.type === "send") {
      const sent = this.#bundles.wrap(copy, output.to, output.message as CopyMessage);
      if (sent !== undefined) into.push(...(copy.puller.awaits(output.message.exchange) ? this.#repairs.pace(copy, sent, now) : [sent]));
    } else if (output.type === "event") into.push(...this.#onEvent(copy, output, now));
    else into.push(output);
  }

  #onEvent(copy: RingCopy, output: Extract<Output, { readonly type: "event" }>, now: Now): Output[] {
    const { event } = output;
    switch (event.kind) {
      case "repair-ended": {
        const { peer, result, entriesIn, dropped } = event.receipt;
        this.#isUnsettled = true;
        if (result === "joined") this.#moves.onJoined(copy);
        // The peer may be waiting for a receipt, and its pong shows whether the two are in sync now.
        const member = this.#node.membership.find(peer);
        if (member !== undefined && (copy.puller.receipts.issued.length > 0 || entriesIn + dropped > 0)) this.#announcer.renew(member);
        return this.#repairs.onEvent(event, now) ? [output] : [];
      }
      case "repair-started":
      case "repair-stalled":
        return this.#repairs.onEvent(event, now) ? [output] : [];
      case "refused":
        if (event.reason === "no-room" && this.#copies.stateOf(copy) === "filling") this.#pace.onNoRoom();
        return [output];
      case "compared":
        this.#comparisons.onCompared(event.comparison);
        return [];
      case "scrub-started":
      case "scrub-ended":
      case "all-refilled":
        return this.scrubber.onEvent(copy, event, now);
      default:
        return [output];
    }
  }

  #settle(now: Now): Output[] {
    const outputs: Output[] = [];
    if (this.#node.members.hasLeft) return outputs;
    const wasUnsettled = this.#isUnsettled;
    // One change may enable the next, as when a leave is given up and the node adds itself to the table again.
    while (this.#isUnsettled && !this.#node.members.hasLeft) {
      this.#isUnsettled = false;
      outputs.push(...this.#applyRules(now));
    }
    if (wasUnsettled) outputs.push(...this.#layout.takeEvents(), ...this.#copies.takeEvents(), ...this.#reportRoutes());
    outputs.push(...this.#repairs.startNext(now), ...this.#comparisons.proceed(now));
    return [...outputs, ...this.#announcer.announce(now)];
  }

  #applyRules(now: Now): Output[] {
    const outputs: Output[] = [];
    if (this.#layout.updateZones(this.#node.self.id, this.#peers.live, now)) this.#announcer.renew();
    if (this.table === undefined && !this.#leave.isLeaving && this.#whyNotFounding() === undefined) {
      if (now.monotonicMs >= this.#foundAtMs) this.#found(this.#peers.live, now);
      else outputs.push(...this.#alarm.at(this.#foundAtMs, now));
    }
    const { isLeaving } = this.#leave;
    this.#live = this.#peers.live.filter((peer) => this.#isOfRing(peer));
    if (this.table !== undefined) this.#edit(this.#editor.next(this.table, this.#layout.copies, isLeaving, now));
    if (this.table !== undefined) outputs.push(...this.#moves.apply(this.table, this.#live, now));
    outputs.push(...this.#leave.check(this.table, this.#live, now));
    const isDropping = this.stores.isDropping;
    if (this.#copies.hasChanged || isDropping !== this.#isDropping) this.#announcer.renew();
    this.#isUnsettled ||= this.#copies.hasChanged || isLeaving !== this.#leave.isLeaving;
    [this.#isDropping, this.#copies.hasChanged] = [isDropping, false];
    return outputs;
  }

  /** The table and the states are read only at startup, so a scrub cannot find their damage. It writes them again instead. */
  #rewriteOwnRows(): void {
    const { stores } = this;
    if (this.table === undefined) return;
    stores.setTable(stores.table!);
    stores.setNote(stores.note);
    for (const { partition } of this.#copies.all) stores.setState(partition, stores.stateOf(partition) as Exclude<CopyState, "dropping">);
  }

  #edit(table: Table): void {
    if (this.#layout.edit(table)) this.#announcer.renew();
  }

  #whyNotFounding(): string | undefined {
    return whyNotFounding(this.#node, this.stores, this.#peers.live);
  }

  #found(live: readonly RingPeer[], now: Now): void {
    const { table, origin } = foundRing(this.#node, this.stores, this.#layout, live, now);
    if (this.stores.held().length === 0)
      for (const partition of allPartitions(table.partitions)) this.#copies.create(partition, "ready", now);
    this.#layout.found(table, origin);
    this.#announcer.renew();
  }

  #adopt({ member, report }: RingPeer, now: Now): Output[] {
    const { origin } = this;
    try {
      if (report.layout === undefined || this.#node.members.hasLeft || !this.#layout.merge(report.layout, report.partitions)) return [];
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      return [refusedOf(member.address, error)];
    }
    this.#announcer.renew();
    return origin === undefined || origin === this.origin ? [] : this.#moves.demote(now);
  }

  /** A node without copies adopts the number of partitions of the ring that it joins. */
  #whyOtherLayout(report: RingReport | undefined): string | undefined {
    if (report === undefined) return "this node runs with --copies and it does not";
    const { partitions } = this.stores;
    if (report.partitions === partitions || report.copies.length === 0 || this.stores.held().length === 0) return undefined;
    return `it has ${report.partitions} partitions and this node has ${partitions}`;
  }

  #isOfRing({ report }: RingPeer): boolean {
    return report.layout !== undefined && report.layout.origin === this.origin && report.partitions === this.stores.partitions;
  }

  /** The peers of this ring, including those that are down. */
  get #known(): RingPeer[] {
    return this.#node.membership.members().flatMap((member) => {
      const peer = this.#peers.of(member);
      return peer !== undefined && this.#isOfRing(peer) ? peer : [];
    });
  }

  #reportRoutes(): Output[] {
    const readyIn = ({ report }: RingPeer) => report.copies.flatMap(({ partition, state }) => (state === "ready" ? partition : []));
    const own = this.stores.held().filter((partition) => this.stores.stateOf(partition) === "ready");
    const routes = [this.table?.hash, own, ...this.#live.map((peer) => [peer.instance, readyIn(peer)])].join(";");
    if (routes === this.#routes) return [];
    this.#routes = routes;
    return [{ type: "event", event: { kind: "ring-routes" } }];
  }

  /** A holder that refuses connections is pinged each second, so that a wiped node learns of the ring before it founds one. */
  #pingAbsent(now: Now): Output[] {
    const { membership, members, pings } = this.#node;
    const { table } = this;
    if (table === undefined || members.hasLeft) return [];
    const absent = membership.members().filter(({ id, isUp, ping }) => !isUp && ping === undefined && hasNode(table, id));
    const targets = [...absent.map(({ id, route }) => ({ id, address: route })), ...this.#editor.unknown(table)];
    return targets.flatMap(({ id, address }) => pings.onDiscovered({ id, address, name: "", instance: "", isNotified: true }, now));
  }

  #onContinue(now: Now): Output[] {
    const [copy] = this.#copies.busy;
    if (copy === undefined) return this.#sweepNext(now);
    this.#copies.busy.delete(copy);
    return [...this.#copies.run(copy, now, () => copy.onContinue(now)), ...this.#sweepNext(now)];
  }

  /** Sweeps copies until one had expired values. A copy that is still filling leaves expiry to the complete ones. */
  #sweepNext(now: Now): Output[] {
    for (let copy = this.#unswept.pop(); copy !== undefined; copy = this.#unswept.pop()) {
      const due = copy;
      const isServing = this.#copies.isOpen(due) && this.#copies.stateOf(due) === "ready";
      const outputs = isServing ? this.#copies.run(due, now, () => due.sweep(now)) : [];
      if (outputs.length > 0) return outputs;
    }
    return [];
  }
}
