/** The faults of the agreement campaign. Each begins at once, and resolves with a function that ends it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Prng } from "../../../lib/sim/prng.ts";
import type { AgreeNode } from "../../support/agree-group.ts";
import { waitFor } from "../../support/wait.ts";
import type { Group } from "./group.ts";

export interface Scene extends Group {
  readonly victim: AgreeNode;
  readonly others: readonly AgreeNode[];
  readonly prng: Prng;
}

export interface Fault {
  readonly what: string;
  /** By default two of three seeds pick the leader. */
  readonly needsLeader?: boolean;
  /** The other nodes cannot write meanwhile. */
  readonly endsMajority?: boolean;
  /** The victim's connections do not survive. */
  readonly endsNode?: boolean;
  begin(scene: Scene): Promise<() => unknown>;
}

export function pause(...pids: number[]): () => void {
  for (const pid of pids) process.kill(pid, "SIGSTOP");
  return () => pids.forEach((pid) => process.kill(pid, "SIGCONT"));
}

async function kill(nodes: readonly AgreeNode[]): Promise<() => unknown> {
  await Promise.all(nodes.map((node) => node.end("SIGKILL")));
  return () => Promise.all(nodes.map((node) => node.start()));
}

export const CUT: Fault = { what: "cut off", begin: async ({ site, victim, others }) => site!.cut(victim, others) };

/** These need no namespaces and no further programs. */
export const PROCESS_FAULTS: readonly Fault[] = [
  { what: "node killed", endsNode: true, begin: ({ victim }) => kill([victim]) },
  { what: "etcd halted", begin: async ({ victim }) => pause(await victim.etcdPid()) },
  {
    what: "etcd killed",
    async begin({ victim }) {
      process.kill(await victim.etcdPid(), "SIGKILL");
      return () => undefined;
    },
  },
  { what: "node paused", begin: async ({ victim }) => pause(victim.pid) },
];

/** Seeds cycle through this list. */
export const FAULTS: readonly Fault[] = [
  ...PROCESS_FAULTS,
  CUT,
  {
    what: "clocks jump",
    async begin({ clocks, prng }) {
      // The offsets stay for the following faults.
      for (const clock of clocks) await clock.set(prng.pick([-1, 1]) * prng.pick([5, 3_600, 30 * 86_400]));
      return () => undefined;
    },
  },
  { what: "disk stalled", needsLeader: true, begin: async ({ victim }) => stallDisk(await victim.etcdPid()) },
  { what: "cut from one other node", begin: async ({ site, victim, others, prng }) => site!.cut(victim, [prng.pick(others)]) },
  { what: "node and etcd paused", begin: async ({ victim }) => pause(await victim.etcdPid(), victim.pid) },
  { what: "the other two killed", endsMajority: true, begin: ({ others }) => kill(others) },
  { what: "all killed", endsMajority: true, endsNode: true, begin: ({ nodes }) => kill(nodes) },
];

/** Holds each sync of the process until strace detaches. */
async function stallDisk(pid: number): Promise<() => unknown> {
  const calls = "fsync,fdatasync";
  const flags = ["-f", "-o", "/dev/null", "-e", `trace=${calls}`, "-e", `inject=${calls}:delay_enter=60s`, "-p", String(pid)];
  const strace = spawn("strace", flags, { stdio: ["ignore", "ignore", "pipe"] });
  const closed = once(strace, "close");
  let output = "";
  strace.stderr.on("data", (chunk: Buffer) => (output += chunk.toString()));
  await waitFor("strace to attach", () => output.includes(" attached") || strace.exitCode !== null);
  if (strace.exitCode !== null) throw new Error(`strace cannot stall etcd's disk: ${output}`);
  return () => (strace.kill("SIGKILL"), closed);
}
