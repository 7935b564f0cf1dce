/**
 * `npm run bench -- members`: how long all nodes take to learn of a join, a crash or a leave, the traffic, and the false positive rate of
 * failure detection. The network and the clock are simulated, so that two hundred real nodes fit in one process.
 */
import { encodeFrame } from "../../lib/core/wire/frame.ts";
import type { Message } from "../../lib/core/wire/message.ts";
import { createRandom } from "../support/deterministic.ts";
import { createClock } from "../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode } from "../support/driven-nodes.ts";

const SIZES = [3, 9, 30, 100, 200];
const STEP_MS = 100;
const SECOND_MS = 1_000;
const GIVE_UP_S = 120;

/** The fraction of frames lost, and their maximum delay. */
interface Link {
  readonly loss: number;
  readonly delayMs: number;
}

const GOOD: Link = { loss: 0, delayMs: 0 };

export class Crowd {
  readonly nodes = new Map<string, DrivenNode>();
  readonly clock = createClock();
  readonly random = createRandom(7);
  link: Link = GOOD;
  bytes = 0;
  /** Paused nodes, with the time at which they resume. */
  readonly halted = new Map<string, number>();
  /** A powered-off machine drops messages silently. If only the process has exited, connections are refused. */
  readonly off = new Set<string>();
  falseDeaths = 0;
  #nowMs = 0;
  readonly #due = new Map<number, (() => void)[]>();

  async add(name: string, peers: readonly string[]): Promise<void> {
    const send = (to: string, message: Message): void => this.#transmit(name, to, message);
    const network = { transport: () => ({ send }), attach: () => undefined } as never;
    this.nodes.set(name, await createDrivenNode(name, { clock: this.clock, network, peers, joins: peers.length > 0 }));
  }

  /** Runs until the condition holds or the time limit is reached. Returns the elapsed seconds. */
  async until(condition: () => boolean, secondsMax = GIVE_UP_S): Promise<number> {
    const beganMs = this.#nowMs;
    while (!condition() && this.#nowMs - beganMs < secondsMax * SECOND_MS) await this.#step();
    return (this.#nowMs - beganMs) / SECOND_MS;
  }

  /** The number of other nodes that consider this node up. */
  countKnowing(name: string): number {
    const others = [...this.nodes].filter(([other]) => other !== name && !this.halted.has(other));
    return others.filter(([, { node }]) => node.replica.membership.members().some((member) => member.name === name && member.isUp)).length;
  }

  get areAllKnown(): boolean {
    const others = this.nodes.size - 1;
    return [...this.nodes.values()].every(({ node }) => {
      let up = 0;
      for (const { isUp } of node.replica.membership.members()) if (isUp) up++;
      return up >= others;
    });
  }

  /** Ends the process, which closes its connections. */
  kill(name: string): void {
    this.nodes.delete(name);
    for (const { node } of this.nodes.values()) {
      const member = node.replica.membership.members().find((other) => other.name === name);
      if (member !== undefined && node.replica.members.isPinged(member.id)) this.#later(0, () => node.hungUp(name));
    }
  }

  #later(afterMs: number, action: () => void): void {
    const at = this.#nowMs + Math.max(STEP_MS, Math.ceil(afterMs / STEP_MS) * STEP_MS);
    const due = this.#due.get(at);
    if (due === undefined) this.#due.set(at, [action]);
    else due.push(action);
  }

  #transmit(from: string, to: string, message: Message): void {
    this.bytes += encodeFrame(message).length;
    if (this.#isLost()) return;
    this.#later(this.#delayMs(), () => {
      const node = this.nodes.get(to)?.node;
      if (this.off.has(to)) return;
      if (node === undefined) return this.nodes.get(from)?.node.unreachable(to, "connection refused");
      if (this.halted.has(to)) return;
      node.receive(from, message, (reply) => {
        if (reply === undefined) return;
        this.bytes += encodeFrame(reply).length;
        if (!this.#isLost()) this.#later(this.#delayMs(), () => this.nodes.get(from)?.node.receive(to, reply));
      });
    });
  }

  #isLost(): boolean {
    return this.random.uint32() / 2 ** 32 < this.link.loss;
  }

  #delayMs(): number {
    return (this.link.delayMs * this.random.uint32()) / 2 ** 32;
  }

  async #step(): Promise<void> {
    this.#nowMs += STEP_MS;
    this.clock.advance(STEP_MS);
    let at = 0;
    for (const [name, { node, events }] of this.nodes) {
      // Stagger the nodes' ticks.
      if ((this.#nowMs / STEP_MS + at++) % (SECOND_MS / STEP_MS) === 0 && !this.halted.has(name)) node.tick();
      for (const event of events.splice(0)) {
        const isWrong = event.kind === "peer-down" && this.nodes.has(event.peer) && !this.halted.has(event.peer) && !this.halted.has(name);
        if (isWrong) this.falseDeaths++;
      }
    }
    for (const [name, untilMs] of this.halted) if (untilMs <= this.#nowMs) this.halted.delete(name);
    const due = this.#due.get(this.#nowMs) ?? [];
    this.#due.delete(this.#nowMs);
    for (const action of due) action();
    await flushMicrotasks();
  }

  halt(name: string, forMs: number): void {
    this.halted.set(name, this.#nowMs + forMs);
  }
}

async function measure(size: number): Promise<Record<string, string | number>> {
  const crowd = new Crowd();
  await crowd.add("n0", []);
  for (let i = 1; i < size; i++) await crowd.add(`n${i}`, [`n${i >> 1}`]);
  const formed = await crowd.until(() => crowd.areAllKnown);
  await crowd.until(() => false, 20);
  const quietSeconds = 20;
  const before = crowd.bytes;
  await crowd.until(() => false, quietSeconds);
  const bytes = Math.round((crowd.bytes - before) / quietSeconds / size);
  await crowd.add("new", ["n1"]);
  const join = await crowd.until(() => crowd.areAllKnown);
  crowd.kill("n2");
  const killed = await crowd.until(() => crowd.countKnowing("n2") === 0);
  crowd.nodes.get("new")!.node.operate({ type: "leave" });
  const left = await crowd.until(() =>
    [...crowd.nodes].every(
      ([name, { node }]) => name === "new" || !node.replica.membership.members().some((member) => member.name === "new"),
    ),
  );
  crowd.nodes.delete("new");
  crowd.nodes.delete("n1");
  crowd.off.add("n1");
  const off = await crowd.until(() => crowd.countKnowing("n1") === 0);
  await crowd.until(() => false, 20);
  const hours = (nodes: number, seconds: number): number => (nodes * seconds) / 3_600;
  const wrong: number[] = [];
  for (const link of [
    { loss: 0.3, delayMs: 0 },
    { loss: 0, delayMs: 4_000 },
  ]) {
    crowd.link = link;
    crowd.falseDeaths = 0;
    await crowd.until(() => false, 60);
    wrong.push(crowd.falseDeaths / hours(crowd.nodes.size, 60));
  }
  crowd.link = GOOD;
  await crowd.until(() => false, 30);
  crowd.falseDeaths = 0;
  for (const name of [...crowd.nodes.keys()].slice(0, Math.ceil(size / 10))) crowd.halt(name, 10_000);
  await crowd.until(() => false, 60);
  const halted = crowd.falseDeaths;
  return {
    nodes: size,
    "formed s": formed,
    "join s": join,
    "killed s": killed,
    "left s": left,
    "off s": off,
    "bytes/s per node": bytes,
    "false, 30 % lost": wrong[0]!.toFixed(1),
    "false, 4 s late": wrong[1]!.toFixed(1),
    "false, halted 10 s": halted,
  };
}

export async function run(): Promise<void> {
  const sizes = process.argv[3] === undefined ? SIZES : [Number(process.argv[3])];
  const rows: Record<string, string | number>[] = [];
  for (const size of sizes) rows.push(await measure(size));
  console.table(rows);
  console.log(
    "Seconds until all nodes know, with the default ping interval (10 s) and timeout (15 s). False: live nodes declared dead, per node and hour (a total for halted nodes).",
  );
}
