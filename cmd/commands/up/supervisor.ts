/**
 * Supervises the nodes of a local cluster. It tracks their states and executes the page's actions: stop, pause, start or wipe a node, and
 * cut or join a wire. The actions affect real processes, so the other nodes detect them like real failures.
 */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { HttpError } from "../../../lib/net/http/errors.ts";
import type { ChildNode, Ended } from "./child.ts";
import { reasonOf } from "./guide.ts";
import { isTaken } from "./ports.ts";
import type { NodePlan } from "./plan.ts";

export type NodeState = "starting" | "up" | "paused" | "stopping" | "stopped";

export interface SupervisorListeners {
  /** `why` is set when the process exited unexpectedly. */
  readonly onState: (name: string, state: NodeState | "wiped", why?: string) => void;
  readonly onAdded: (plan: NodePlan) => void;
  readonly onWire: (wire: string, isCut: boolean) => void;
}

export const NODE_ACTIONS = ["stop", "pause", "wipe", "start"] as const;
export const WIRE_ACTIONS = ["cut", "join"] as const;

export interface Supervisor {
  /** Grows when a node is added. */
  readonly plans: readonly NodePlan[];
  /** The processes that are running or starting. */
  readonly running: readonly ChildNode[];
  /** True once the page has controlled a node. From then on, `concord up` keeps running even if all nodes are stopped. */
  readonly isControlledByPage: boolean;
  stateOf(name: string): NodeState;
  listen(listeners: SupervisorListeners): void;
  /** Resolves when the action is complete. Rejects with an HttpError, which is 409 if the action is not possible now. */
  do(name: string, action: (typeof NODE_ACTIONS)[number]): Promise<void>;
  /** Starts one more node, which joins the others. Resolves when it listens. Rejects with an HttpError. */
  add(): Promise<void>;
  /** `wire` is a name such as node1-node2. Resolves when the running nodes at its ends have applied the change. Rejects with an HttpError. */
  setWire(wire: string, action: (typeof WIRE_ACTIONS)[number]): Promise<void>;
  /** Wires that are cut. */
  readonly cuts: ReadonlySet<string>;
}

export interface SupervisorOptions {
  readonly plans: readonly NodePlan[];
  /** Plans the node that follows this many nodes. Undefined if no more can be added. */
  readonly planNext?: (nodes: number) => NodePlan | undefined;
  readonly start: (plan: NodePlan) => ChildNode;
  /** Called when a node exits unexpectedly. */
  readonly onLost: (child: ChildNode, end: Ended) => void;
  /** Stops a process gracefully, and kills it after a timeout. */
  readonly stop: (child: ChildNode) => Promise<void>;
}

/** How long to wait for the exit event of a process that was just killed. */
const EXIT_WAIT_MS = 1_000;

interface Slot {
  readonly plan: NodePlan;
  child: ChildNode;
  state: NodeState;
  /** An action is in progress. */
  isBusy: boolean;
}

/** Starts all nodes. */
export function createSupervisor({ plans: first, planNext, start, onLost, stop }: SupervisorOptions): Supervisor {
  const plans = [...first];
  let listeners: SupervisorListeners | undefined;
  let isControlledByPage = false;
  const cuts = new Set<string>();
  const slots = new Map<string, Slot>();

  const setState = (slot: Slot, state: NodeState, why?: string): void => {
    slot.state = state;
    listeners?.onState(slot.plan.name, state, why);
  };
  const monitor = (slot: Slot): void => {
    const { child } = slot;
    void sendCuts(slot);
    void child.listening.then(() => slot.child === child && slot.state === "starting" && setState(slot, "up"));
    void child.ended.then((end) => {
      if (slot.child !== child || slot.state === "stopped") return;
      const wasRequested = slot.state === "stopping";
      setState(slot, "stopped", wasRequested ? undefined : reasonOf(end));
      if (!wasRequested) onLost(child, end);
    });
  };
  const sendCuts = ({ plan, child }: Slot): Promise<void> =>
    child.cut(plans.filter((other) => cuts.has(wireOf(plan, other))).map(({ port }) => port));
  const restart = async (slot: Slot): Promise<void> => {
    const { name, port } = slot.plan;
    if (await isTaken(port)) throw new HttpError(409, `port ${port} is in use: ${name} may be running in another terminal; stop it there`);
    slot.child = start(slot.plan);
    setState(slot, "starting");
    monitor(slot);
    await untilListening(slot);
  };
  const end = async (slot: Slot): Promise<void> => {
    setState(slot, "stopping");
    await stop(slot.child);
  };
  const actions: Readonly<Record<(typeof NODE_ACTIONS)[number], (slot: Slot) => Promise<void>>> = {
    async stop(slot) {
      requireState(slot, "up", "paused");
      await end(slot);
    },
    async pause(slot) {
      requireState(slot, "up");
      if (!slot.child.kill("SIGSTOP")) throw new HttpError(409, "this system cannot pause a process");
      setState(slot, "paused");
    },
    async start(slot) {
      // The user may have just killed the process, and its exit event may still be pending.
      if (slot.state === "up") await Promise.race([slot.child.ended, new Promise((resolve) => setTimeout(resolve, EXIT_WAIT_MS))]);
      requireState(slot, "paused", "stopped");
      if (slot.state === "stopped") return restart(slot);
      slot.child.kill("SIGCONT");
      setState(slot, "up");
    },
    async wipe(slot) {
      requireState(slot, "up", "paused", "stopped");
      if (slot.state !== "stopped") {
        setState(slot, "stopping");
        // A disk failure gives no time for a clean shutdown.
        slot.child.kill("SIGKILL");
        await slot.child.ended;
      }
      if (slot.plan.folder !== undefined) await emptyFolder(slot.plan.folder);
      listeners?.onState(slot.plan.name, "wiped");
      await restart(slot);
    },
  };

  const open = (plan: NodePlan): Slot => {
    const slot: Slot = { plan, child: start(plan), state: "starting", isBusy: false };
    slots.set(plan.name, slot);
    monitor(slot);
    return slot;
  };
  for (const plan of plans) open(plan);
  return {
    plans,
    cuts,
    get running() {
      return [...slots.values()].map(({ child }) => child).filter((child) => !child.hasEnded);
    },
    get isControlledByPage() {
      return isControlledByPage;
    },
    stateOf: (name) => slots.get(name)!.state,
    listen: (given) => {
      listeners = given;
    },
    async do(name, action) {
      const slot = slots.get(name);
      if (slot === undefined) throw new HttpError(404, `there is no ${JSON.stringify(name)} here`);
      if (slot.isBusy) throw new HttpError(409, `${name} is already being stopped or started`);
      isControlledByPage = slot.isBusy = true;
      try {
        await actions[action](slot);
      } finally {
        slot.isBusy = false;
      }
    },
    async add() {
      const plan = planNext?.(plans.length);
      if (plan === undefined) throw new HttpError(409, `no node can be added to these ${plans.length}`);
      if (await isTaken(plan.port)) throw new HttpError(409, `port ${plan.port} is in use, so ${plan.name} cannot start`);
      if (slots.has(plan.name)) throw new HttpError(409, `${plan.name} is already being added`);
      isControlledByPage = true;
      plans.push(plan);
      const slot = open(plan);
      listeners?.onAdded(plan);
      await untilListening(slot);
    },
    async setWire(wire, action) {
      const ends = [...slots.values()].filter(({ plan }) => wire.split("-").includes(plan.name));
      if (ends.length !== 2 || wire !== wireOf(ends[0]!.plan, ends[1]!.plan))
        throw new HttpError(404, `there is no wire ${JSON.stringify(wire)} here`);
      const isCut = action === "cut";
      if (cuts.has(wire) === isCut) throw new HttpError(409, `the wire ${wire} is already ${isCut ? "cut" : "joined"}`);
      if (isCut) cuts.add(wire);
      else cuts.delete(wire);
      const confirmations = ends.map(sendCuts);
      listeners?.onWire(wire, isCut);
      // A paused node applies the change when it resumes.
      await Promise.all(confirmations.filter((_, at) => ends[at]!.state !== "paused"));
    },
  };
}

async function untilListening({ plan, child }: Slot): Promise<void> {
  await Promise.race([child.listening, child.ended]);
  if (child.hasEnded) throw new HttpError(409, `${plan.name} failed to start; see its log in the terminal`);
}

/** The node with the lower port comes first: node1-node2, never node2-node1. */
export function wireOf(a: Pick<NodePlan, "name" | "port">, b: Pick<NodePlan, "name" | "port">): string {
  return a.port < b.port ? `${a.name}-${b.name}` : `${b.name}-${a.name}`;
}

/** Throws an HttpError. */
function requireState({ plan, state }: Slot, ...states: readonly NodeState[]): void {
  if (!states.includes(state)) throw new HttpError(409, `${plan.name} is ${state}`);
}

/** The file that marks a folder as a node's data folder. */
const MARKER = "concord-format.json";

/** Deletes the files of a data folder, but not subfolders, which the user may have added. Throws an HttpError. */
async function emptyFolder(folder: string): Promise<void> {
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
  if (entries.length === 0) return;
  if (!entries.some(({ name }) => name === MARKER)) throw new HttpError(409, `${folder} is not a node's data folder; nothing was deleted`);
  for (const entry of entries) if (entry.isFile()) await rm(join(folder, entry.name), { force: true });
}
