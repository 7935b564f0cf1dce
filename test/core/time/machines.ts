/**
 * Simulated machines for cluster time tests. Each runs one node's `ClusterTime`, has a clock that may be wrong, and can sleep, halt or
 * reboot. Only the test knows the true time.
 */
import { ClusterTime } from "../../../lib/core/time/cluster-time.ts";
import type { Reporter } from "../../../lib/core/time/peer-times.ts";
import type { BootReading, Now } from "../../../lib/core/ports.ts";
import { decodeSavedTime, encodeSavedTime } from "../../../lib/core/time/time-report.ts";

export const WORLD_MS = 1_800_000_000_000;

export class TestMachine {
  readonly name: string;
  /** The wall clock minus the true time. */
  offMs = 0;
  /** The oscillator's drift, in parts per million. */
  readonly ppm: number;
  time: ClusterTime | undefined;
  #saved: string | undefined;
  #boot = 1;
  /** The true time that its monotonic clock has missed while asleep and while halted. */
  #sleptMs = 0;
  #haltedMs = 0;
  #bootedMs = -1_000_000;

  constructor(name: string, offMs = 0, ppm = 0) {
    this.name = name;
    this.offMs = offMs;
    this.ppm = ppm;
  }

  #counted(trueMs: number): number {
    return (trueMs - this.#bootedMs - this.#sleptMs - this.#haltedMs) * (1 + this.ppm / 1e6);
  }

  #reading(trueMs: number): BootReading {
    const countedMs = this.#counted(trueMs);
    return { id: `boot ${this.#boot}`, countedMs, uptimeMs: Math.round((countedMs + this.#sleptMs) / 10) * 10 };
  }

  /** After a halt, the wall clock is behind until it is set. */
  now(trueMs: number): Now {
    return { wallMs: WORLD_MS + trueMs + this.offMs, monotonicMs: this.#counted(trueMs) };
  }

  start(world: { readonly trueMs: number }): void {
    const saved = this.#saved === undefined ? undefined : decodeSavedTime(this.#saved);
    const boot = () => this.#reading(world.trueMs);
    this.time = new ClusterTime({ now: this.now(world.trueMs), boot, saved, stampMs: 0, isEmpty: saved === undefined });
  }

  /** Stops the process. With `offMs`, the machine also reboots with that clock offset. */
  stop(trueMs: number, offMs?: number): void {
    this.time = undefined;
    if (offMs === undefined) return;
    this.offMs = offMs;
    this.#boot++;
    [this.#sleptMs, this.#haltedMs, this.#bootedMs] = [0, 0, trueMs];
  }

  sleep(ms: number): void {
    this.#sleptMs += ms;
  }

  halt(ms: number): void {
    this.#haltedMs += ms;
    this.offMs -= ms;
  }

  /** The node's time minus the true time. */
  errorMs(trueMs: number): number {
    return this.time!.read(this.now(trueMs)).wallMs - WORLD_MS - trueMs;
  }

  /** `role`: what the peer is to this node. */
  ping(to: TestMachine, sentMs: number, delayMs: () => number, role: Omit<Reporter, "id"> = {}): void {
    const arrivedMs = sentMs + delayMs();
    const [sent, arrived, back] = [this.now(sentMs), to.now(arrivedMs), this.now(arrivedMs + delayMs())];
    to.time!.read(arrived);
    const [answer, floorMs] = [to.time!.report(arrived.monotonicMs), to.time!.floorMs(arrived.monotonicMs)];
    this.time!.read(back);
    if (floorMs !== undefined) this.time!.onPeerFloor(floorMs, back.monotonicMs);
    this.time!.onReport({ id: to.name, ...role }, answer, sent.monotonicMs, back.monotonicMs);
  }

  persistTime(trueMs: number): void {
    const saved = this.time?.takeTimeToSave(this.now(trueMs).monotonicMs);
    if (saved !== undefined) this.#saved = encodeSavedTime(saved);
  }
}

export interface MachineWorld {
  trueMs: number;
  readonly machines: readonly TestMachine[];
  /** Advances time. Running nodes tick every second and ping each other every ten. */
  run(seconds: number): void;
}

export function createWorld(machines: readonly TestMachine[], delayMs: () => number = () => 1): MachineWorld {
  const world: MachineWorld = {
    trueMs: 0,
    machines,
    run(seconds) {
      for (let second = 0; second < seconds; second++) {
        world.trueMs += 1_000;
        const running = machines.filter(({ time }) => time !== undefined);
        for (const machine of running) {
          const { time, name } = machine;
          time!.onTick(machines.length, time!.read(machine.now(world.trueMs)).monotonicMs);
          machine.persistTime(world.trueMs);
          if (second % 10 !== 0) continue;
          for (const peer of running) if (peer.name !== name) machine.ping(peer, world.trueMs, delayMs);
        }
      }
    },
  };
  return world;
}
