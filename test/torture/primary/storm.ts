/** Random faults that overlap, and may hit any number of voters. Only the loss of disks is limited to a minority. */
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeProcess } from "../../support/processes.ts";
import type { Machine } from "../site.ts";
import { all, KILL, LOST_DISK, PAUSE, REFUSING_CUT, STOP, type Fault, type Scene } from "./faults.ts";

/** These cuts are firewall rules, because several may lie on one link. */
function cut(what: string, peersOf: (scene: Scene) => readonly NodeProcess[], link: Link): Fault {
  return { what, begin: async (scene) => all(peersOf(scene).flatMap((peer) => link(scene, scene.victim, peer))) };
}

type Link = (scene: Scene, victim: NodeProcess, peer: NodeProcess) => (() => void)[];

function bothWays(victim: NodeProcess, peer: NodeProcess, fail: (from: Machine, to: Machine) => () => void): (() => void)[] {
  return [fail(victim.machine!, peer.machine!), fail(peer.machine!, victim.machine!)];
}

const silent: Link = ({ site }, victim, peer) => bothWays(victim, peer, (from, to) => site!.block(from, to));
const refusing: Link = ({ site }, victim, peer) => bothWays(victim, peer, (from, to) => site!.refuse(from, to));
const everyone = ({ others }: Scene) => others;
const some = (scene: Scene) => draw(scene, scene.prng.between(1, scene.others.length - 1));

function draw({ others, prng }: Scene, count: number): NodeProcess[] {
  const left = [...others];
  return Array.from({ length: count }, () => left.splice(prng.below(left.length), 1)[0]!);
}

const ISOLATION = cut("cut off silently", everyone, silent);

const NETWORK_FAULTS: readonly Fault[] = [
  ISOLATION,
  REFUSING_CUT,
  cut("cut from some nodes silently", some, silent),
  cut("refused by some nodes", some, refusing),
  cut("unable to send packets", everyone, ({ site }, victim, peer) => [site!.block(victim.machine!, peer.machine!)]),
  cut("unable to receive packets", everyone, ({ site }, victim, peer) => [site!.block(peer.machine!, victim.machine!)]),
  cut("unable to connect", everyone, ({ site }, victim, peer) => [site!.block(victim.machine!, peer.machine!, peer.port)]),
  cut("closed to connections", everyone, ({ site }, victim, peer) => [site!.block(peer.machine!, victim.machine!, victim.port)]),
  {
    what: "split off with the largest minority",
    async begin(scene) {
      const minority = [scene.victim, ...draw(scene, scene.others.length / 2 - 1)];
      const others = scene.others.filter((node) => !minority.includes(node));
      return all(minority.flatMap((node) => others.flatMap((peer) => silent(scene, node, peer))));
    },
  },
];

/** A node has one of these at a time. */
const PROCESS_FAULTS: readonly Fault[] = [KILL, PAUSE, STOP, LOST_DISK];

export const STORM_STEPS = 7;

export const STORM: Fault = { what: "and others in a storm", begin: (scene) => new Storm(scene).play() };

class Storm {
  readonly #scene: Scene;
  readonly #nodes: readonly NodeProcess[];
  /** The nodes that are stopped, paused or starting. */
  readonly #halted = new Set<NodeProcess>();
  /** The nodes that were wiped, and have not reported since that they count. */
  readonly #lost = new Set<NodeProcess>();
  readonly #startMs = performance.now();

  constructor(scene: Scene) {
    this.#scene = scene;
    this.#nodes = [scene.victim, ...scene.others];
  }

  /** Resolves when only the victim's last fault is left, so that the others must serve without it. The result ends that fault. */
  async play(): Promise<() => unknown> {
    const { prng, victim } = this.#scene;
    const running: Promise<unknown>[] = [];
    for (let step = 0; step < STORM_STEPS; step++) {
      const primaries = await this.#survey();
      const node = prng.pick(primaries.length > 0 && prng.chance(0.6) ? primaries : this.#nodes);
      const faults = PROCESS_FAULTS.filter((fault) => fault !== LOST_DISK || this.#mayLose(node));
      const fault = prng.pick(this.#halted.has(node) || prng.chance(0.5) ? NETWORK_FAULTS : faults);
      running.push(this.#run(fault, node, prng.between(100, 7_000)).catch((error: unknown) => error));
      await sleep(prng.between(0, 3_000));
    }
    await this.#survey();
    // A wiped voter needs a majority without it, so the victim may be needed.
    const last = this.#mayLose(victim) ? await ISOLATION.begin(this.#scene) : undefined;
    if (last !== undefined) this.#log(victim, "cut off until the others serve");
    const error = (await Promise.all(running)).find((result) => result !== undefined);
    if (error !== undefined) throw error as Error;
    return last ?? (() => undefined);
  }

  async #run(fault: Fault, victim: NodeProcess, forMs: number): Promise<void> {
    const isOfProcess = PROCESS_FAULTS.includes(fault);
    if (isOfProcess) this.#halted.add(victim);
    if (fault === LOST_DISK) this.#lost.add(victim);
    this.#log(victim, `${fault.what}, for ${forMs} ms`);
    const end = await fault.begin({ ...this.#scene, victim, others: this.#nodes.filter((node) => node !== victim) });
    await sleep(forMs);
    await end();
    if (isOfProcess) this.#halted.delete(victim);
  }

  #mayLose(node: NodeProcess): boolean {
    return new Set([...this.#lost, node]).size < this.#nodes.length / 2;
  }

  /** Notes the wiped voters that count again. Resolves with the nodes that call themselves the primary. */
  async #survey(): Promise<NodeProcess[]> {
    const primaries: NodeProcess[] = [];
    for (const node of this.#nodes.filter((one) => !this.#halted.has(one))) {
      const view = (await node.status())?.primary;
      if (view?.role === "primary") primaries.push(node);
      const counts = view?.voters?.members.some(({ name, state }) => name === node.name && state === "counts");
      if (counts === true && this.#lost.delete(node)) this.#log(node, "counts again");
    }
    return primaries;
  }

  #log({ name }: NodeProcess, what: string): void {
    this.#scene.log(`  ${((performance.now() - this.#startMs) / 1_000).toFixed(1)} s: ${name} ${what}`);
  }
}
