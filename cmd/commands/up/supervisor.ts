/**
 * The nodes of a local cluster while it runs: which of them are up, and what a person at the page may do to them. Stop, halt, start, empty a disk; cut the
 * wire between two. All of it happens to real processes; the others find out as they would of another machine.
 */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { HttpError } from "../../../lib/api/http/exchange/answer.ts";
import type { ChildNode, Ended } from "./child.ts";
import { reasonOf } from "./guide.ts";
import { isTaken } from "./ports.ts";
import type { NodePlan } from "./plan.ts";

export type NodeState = "starting" | "up" | "paused" | "stopping" | "stopped";

export interface CrewListeners {
  /** `why`: it ended, and nobody had asked for it. */
  readonly onState: (name: string, state: NodeState | "wiped", why?: string) => void;
  readonly onWire: (wire: string, isCut: boolean) => void;
}

/** What can be done to a node, and what to a wire. */
export const NODE_ACTIONS = ["stop", "pause", "wipe", "start"] as const;
export const WIRE_ACTIONS = ["cut", "join"] as const;

export interface Crew {
  readonly plans: readonly NodePlan[];
  /** The processes that run, or are about to. */
  readonly running: readonly ChildNode[];
  /** Somebody has stopped or started nodes by the page: that none is left is no end then. */
  readonly isSteered: boolean;
  stateOf(name: string): NodeState;
  listen(listeners: CrewListeners): void;
  /** Resolves when it is done. Rejects with HttpError, 409 when it cannot be. */
  do(name: string, action: (typeof NODE_ACTIONS)[number]): Promise<void>;
  /** `wire`: such as node1-node2. Throws HttpError. */
  turnWire(wire: string, action: (typeof WIRE_ACTIONS)[number]): void;
  /** Wires that are cut. */
  readonly cuts: ReadonlySet<string>;
}

export interface CrewOptions {
  readonly plans: readonly NodePlan[];
  readonly start: (plan: NodePlan) => ChildNode;
  /** A node that ended by itself. */
  readonly onLost: (child: ChildNode, end: Ended) => void;
  /** Ends a process in order, and after a while in any case. */
  readonly stop: (child: ChildNode) => Promise<void>;
}

/** A process that was killed, and its end to be heard of. */
const ENDS_WITHIN_MS = 1_000;

interface Post {
  readonly plan: NodePlan;
  child: ChildNode;
  state: NodeState;
  /** Something is being done to it. */
  isBusy: boolean;
}

/** Begins with all nodes started. */
export function createCrew({ plans, start, onLost, stop }: CrewOptions): Crew {
  let listeners: CrewListeners | undefined;
  let isSteered = false;
  const cuts = new Set<string>();
  const posts = new Map<string, Post>();

  const turn = (post: Post, state: NodeState, why?: string): void => {
    post.state = state;
    listeners?.onState(post.plan.name, state, why);
  };
  const begin = (post: Post): void => {
    const { child } = post;
    tellCuts(post);
    void child.listening.then(() => post.child === child && post.state === "starting" && turn(post, "up"));
    void child.ended.then((end) => {
      if (post.child !== child || post.state === "stopped") return;
      const isAsked = post.state === "stopping";
      turn(post, "stopped", isAsked ? undefined : reasonOf(end));
      if (!isAsked) onLost(child, end);
    });
  };
  const tellCuts = ({ plan, child }: Post): void =>
    child.cut(plans.filter((other) => cuts.has(wireOf(plan, other))).map(({ port }) => port));
  const restart = async (post: Post): Promise<void> => {
    const { name, port } = post.plan;
    if (await isTaken(port))
      throw new HttpError(409, `port ${port} is in use: ${name} may run in another terminal, where it can be stopped`);
    post.child = start(post.plan);
    turn(post, "starting");
    begin(post);
    await Promise.race([post.child.listening, post.child.ended]);
    if (post.child.hasEnded) throw new HttpError(409, `${name} does not start; its lines in the terminal say why`);
  };
  const end = async (post: Post): Promise<void> => {
    turn(post, "stopping");
    await stop(post.child);
  };
  const actions: Readonly<Record<(typeof NODE_ACTIONS)[number], (post: Post) => Promise<void>>> = {
    async stop(post) {
      refuseUnless(post, "up", "paused");
      await end(post);
    },
    async pause(post) {
      refuseUnless(post, "up");
      if (!post.child.kill("SIGSTOP")) throw new HttpError(409, "a process cannot be halted on this system");
      turn(post, "paused");
    },
    async start(post) {
      // Somebody may have killed it by hand a moment ago, which is not known here yet.
      if (post.state === "up") await Promise.race([post.child.ended, new Promise((resolve) => setTimeout(resolve, ENDS_WITHIN_MS))]);
      refuseUnless(post, "paused", "stopped");
      if (post.state === "stopped") return restart(post);
      post.child.kill("SIGCONT");
      turn(post, "up");
    },
    async wipe(post) {
      refuseUnless(post, "up", "paused", "stopped");
      if (post.state !== "stopped") {
        turn(post, "stopping");
        // As a disk goes: without a word.
        post.child.kill("SIGKILL");
        await post.child.ended;
      }
      if (post.plan.folder !== undefined) await emptyFolder(post.plan.folder);
      listeners?.onState(post.plan.name, "wiped");
      await restart(post);
    },
  };

  for (const plan of plans) {
    const post: Post = { plan, child: start(plan), state: "starting", isBusy: false };
    posts.set(plan.name, post);
    begin(post);
  }
  return {
    plans,
    cuts,
    get running() {
      return [...posts.values()].map(({ child }) => child).filter((child) => !child.hasEnded);
    },
    get isSteered() {
      return isSteered;
    },
    stateOf: (name) => posts.get(name)!.state,
    listen: (given) => void (listeners = given),
    async do(name, action) {
      const post = posts.get(name);
      if (post === undefined) throw new HttpError(404, `there is no ${JSON.stringify(name)} here`);
      if (post.isBusy) throw new HttpError(409, `${name} is being stopped or started already`);
      isSteered = post.isBusy = true;
      try {
        await actions[action](post);
      } finally {
        post.isBusy = false;
      }
    },
    turnWire(wire, action) {
      const ends = [...posts.values()].filter(({ plan }) => wire.split("-").includes(plan.name));
      if (ends.length !== 2 || wire !== wireOf(ends[0]!.plan, ends[1]!.plan))
        throw new HttpError(404, `there is no wire ${JSON.stringify(wire)} here`);
      const isCut = action === "cut";
      if (cuts.has(wire) === isCut) throw new HttpError(409, `the wire ${wire} is ${isCut ? "cut" : "whole"} already`);
      if (isCut) cuts.add(wire);
      else cuts.delete(wire);
      for (const post of ends) tellCuts(post);
      listeners?.onWire(wire, isCut);
    },
  };
}

/** In the order of the plans: node1-node2, and never node2-node1. */
export function wireOf(a: Pick<NodePlan, "name" | "port">, b: Pick<NodePlan, "name" | "port">): string {
  return a.port < b.port ? `${a.name}-${b.name}` : `${b.name}-${a.name}`;
}

/** Throws HttpError. */
function refuseUnless({ plan, state }: Post, ...states: readonly NodeState[]): void {
  if (!states.includes(state)) throw new HttpError(409, `${plan.name} is ${state}`);
}

/** It says that the data in a folder is a node's (lib/storage/folder.ts). */
const MARKER = "concord-format.json";

/** Throws HttpError. Only the files of a data folder, and nothing that a person may have put below it. */
async function emptyFolder(folder: string): Promise<void> {
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
  if (entries.length === 0) return;
  if (!entries.some(({ name }) => name === MARKER)) throw new HttpError(409, `${folder} is not a node's data folder; nothing was deleted`);
  for (const entry of entries) if (entry.isFile()) await rm(join(folder, entry.name), { force: true });
}
