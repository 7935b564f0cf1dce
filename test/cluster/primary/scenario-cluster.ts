/** Real nodes in virtual time, for the scenarios. A message takes 1 ms, and so does a write to a disk. Ids are in the order of the names. */
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import { createKv, type NodeKv } from "../../../lib/cluster/kv/kv.ts";
import { Node } from "../../../lib/cluster/node/node.ts";
import { Replica } from "../../../lib/cluster/replica/replica.ts";
import { META } from "../../../lib/core/data/layout.ts";
import type { ReplicaEvent } from "../../../lib/core/interface/output.ts";
import { FAILOVER_MS } from "../../../lib/core/interface/primary.ts";
import { blankRecord, type VoterRecord } from "../../../lib/core/interface/voters.ts";
import type { Clock, StorageBatch, StorageChange } from "../../../lib/core/ports.ts";
import { valueAt } from "../../../lib/core/rows/walk.ts";
import { restoreMark } from "../../../lib/core/history/lineage.ts";
import { decodeFrame, encodeFrame } from "../../../lib/core/wire/frame.ts";
import type { Message } from "../../../lib/core/wire/message.ts";
import { Events } from "../../../lib/sim/events.ts";
import { createMemoryStorage, type MemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createRandom, START_MS } from "../../support/deterministic.ts";
import { openTestStore } from "../../support/stores.ts";
import { REFUSED } from "../../../lib/core/interface/problems.ts";

export interface Machine {
  readonly address: string;
  /** Its `--id`. */
  name: string;
  voters: readonly string[] | undefined;
  clockAheadMs: number;
  failoverMs: number;
  /** Lowers the entries of a push, and of a step. */
  limits?: { readonly pushEntriesMax: number; readonly stepEntriesMax: number };
  storage: MemoryStorage;
  record: VoterRecord | undefined;
  hasRun: boolean;
  isFull: boolean;
  /** The size of its disk, in values of 1 KiB. Each row of that size is one. */
  diskValues?: number | undefined;
  /** How long a write to its disk takes. */
  diskMs: number;
  /** The rows that its last batch has replaced. */
  beforeLastBatch?: readonly StorageChange[];
  process: { readonly node: Node; readonly kv: NodeKv; readonly clock: Clock } | undefined;
}

export interface Cut {
  readonly sides: readonly (readonly string[])[];
  readonly refuses: boolean;
  /** The start of the names of the messages that it loses. */
  readonly kinds: string;
}

export interface Observer {
  onMessage(from: string, to: string, message: Message): void;
  onEvent(machine: Machine, event: ReplicaEvent): void;
  onBrokenInvariant?(machine: Machine, error: Error): void;
}

export class ScenarioCluster {
  readonly events = new Events();
  readonly machines = new Map<string, Machine>();
  cuts: Cut[] = [];
  readonly #observer: Observer;
  #starts = 0;

  constructor(observer: Observer) {
    this.#observer = observer;
  }

  machine(address: string): Machine {
    const blank = { voters: undefined, clockAheadMs: 0, record: undefined, hasRun: false, isFull: false, diskMs: 1, process: undefined };
    if (!this.machines.has(address))
      this.machines.set(address, { address, name: address, storage: createMemoryStorage(), failoverMs: FAILOVER_MS, ...blank });
    return this.machines.get(address)!;
  }

  async start(machine: Machine): Promise<void> {
    const { address, name, voters, failoverMs, limits } = machine;
    const random = createRandom(++this.#starts);
    if (voters !== undefined && !machine.hasRun) {
      if (machine.storage.get(META) !== undefined) await machine.storage.write([restoreMark(createRandom(-this.#starts))]);
      machine.record ??= blankRecord(voters);
    }
    machine.hasRun = true;
    const later = (afterMs: number, task: () => void): void => this.events.after(afterMs, () => machine.process?.node === node && task());
    const synced = (): Promise<void> => new Promise((resolve) => later(machine.diskMs, resolve));
    const below = machine.storage;
    machine.process = undefined;
    const apply = (batch: StorageBatch): Promise<void> => {
      machine.beforeLastBatch = Array.from(batch, ({ key }) => ({ key, value: rowOf(below, key) }));
      return below.write(batch);
    };
    // No time passes while the store is opened.
    const write = (batch: StorageBatch) => (machine.process === undefined ? below.write(batch) : synced().then(() => apply(batch)));
    const storage = { ...below, hasSpace: (bytes: number, pendingBytes = 0) => hasSpace(machine, bytes, pendingBytes), write };
    const outside = machine.record === undefined ? undefined : "keep-id";
    const history = machine.record?.list.hasOneHistory === true ? "keep" : outside;
    const { store } = await openTestStore(address, { storage, random, history });
    const clock = { now: () => ({ wallMs: START_MS + machine.clockAheadMs + this.events.nowMs, monotonicMs: this.events.nowMs }) };
    const own = { name, address, id: address.padEnd(8), peers: [...this.machines.keys()], cluster: "scenario", jitterMs: 0 };
    const modes = {
      primary: { name: "mymaster", failoverMs },
      voters: voters && { names: voters, record: machine.record },
    };
    const replica = new Replica(store, { ...REPLICA_DEFAULTS, ...limits, ...own, ...modes }, random, clock.now());
    const transport = { send: (to: string, message: Message) => this.#send(address, to, message, true) };
    const saveVoterRecord = (record: VoterRecord) => synced().then(() => void (machine.record = record));
    const onFailure = (error: Error): void => {
      if (!error.message.startsWith("broken invariant") || this.#observer.onBrokenInvariant === undefined) throw error;
      this.#observer.onBrokenInvariant(machine, error);
    };
    const node: Node = new Node(
      { replica, storage, clock, later, saveVoterRecord },
      { transport, onEvent: (event) => this.#observer.onEvent(machine, event), onFailure },
    );
    machine.process = { node, clock, kv: createKv({ node, storage, clock, name, address }) };
    const tick = (): void => {
      node.tick();
      later(1_000, tick);
    };
    later(0, tick);
  }

  #send(from: string, to: string, message: Message, isRequest: boolean): void {
    const sender = this.machine(from).process;
    const frame = decodeFrame(encodeFrame(message));
    if (!frame.ok) throw new Error(frame.problem);
    this.events.after(1, () => {
      const sideOf = ({ sides }: Cut, address: string): number => sides.findIndex((side) => side.includes(address));
      const separates = (cut: Cut): boolean => sideOf(cut, from) >= 0 && sideOf(cut, to) >= 0 && sideOf(cut, from) !== sideOf(cut, to);
      const cut = this.cuts.findLast((one) => separates(one) && message.kind.startsWith(one.kinds));
      const receiver = this.machines.get(to)?.process;
      if (sender !== this.machine(from).process) return;
      if (isRequest && (cut?.refuses ?? receiver === undefined)) return sender?.node.unreachable(to, REFUSED);
      if (cut !== undefined || receiver === undefined) return;
      this.#observer.onMessage(from, to, frame.message);
      receiver.node.receive(from, frame.message, (reply) => reply && this.#send(to, from, reply, false));
    });
  }
}

function rowOf(storage: MemoryStorage, key: string): Uint8Array | undefined {
  const row = valueAt(storage, key);
  return row === "damaged" ? undefined : row;
}

/** A disk with a size is nearly full when one more value would fill it. */
function hasSpace({ isFull, diskValues, storage }: Machine, bytes: number, pendingBytes: number): boolean {
  if (diskValues === undefined) return !isFull;
  const values = storage.range("", "\xff", 10_000).rows.filter(({ value }) => value.length >= 1_024).length;
  // See isNearlyFull for negative bytes.
  return bytes < 1_024 || values + Math.trunc((pendingBytes < 0 ? 2 * pendingBytes : pendingBytes) / 1_024) < diskValues;
}
