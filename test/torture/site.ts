/**
 * Machines for a campaign: network namespaces on one bridge. Requires Linux with `ip`, `unshare` and `nsenter`, but no privileges: the
 * namespaces belong to a temporary user namespace.
 */
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { readlinkSync } from "node:fs";
import { ROOT } from "../support/launch.ts";
import type { Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import type { Verdict } from "./seeds.ts";

export const NET = "10.77.0";
const UNUSED_MAC = "02:00:00:00:00:99";

export function isInsideNamespace(): boolean {
  return process.env["TORTURE_INSIDE"] !== undefined;
}

/** Runs this program again in a new namespace, which has no other network and its own mounts. */
export async function restartInNamespace(): Promise<Verdict> {
  const argv = ["--user", "--map-root-user", "--net", "--mount", process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const child = spawn("unshare", argv, { stdio: "inherit", cwd: ROOT, env: { ...process.env, TORTURE_INSIDE: "yes" } });
  const [code] = (await once(child, "close")) as [number | null];
  return { broken: code === 0 ? [] : [`exit code ${code}`] };
}

interface Placed {
  readonly machine: Machine | undefined;
}

export class Site {
  readonly machines: readonly Machine[];

  private constructor(machines: readonly Machine[]) {
    this.machines = machines;
  }

  static async open(t: Teardown, count: number): Promise<Site> {
    for (const command of ["link set lo up", "link add bridge0 type bridge", `addr add ${NET}.254/24 dev bridge0`, "link set bridge0 up"])
      ip(command);
    t.teardown(() => ip("link delete bridge0"));
    const machines = Array.from({ length: count }, (_, at) => new Machine(at + 1));
    for (const machine of machines) await machine.plug(t);
    return new Site(machines);
  }

  /** Silently drops the packets between a node's machine and those of the others. Returns a function that heals the cut. */
  cut({ machine }: Placed, others: readonly Placed[]): () => void {
    const directions = others.flatMap(
      ({ machine: other }) =>
        [
          [machine!, other!],
          [other!, machine!],
        ] as const,
    );
    for (const [from, to] of directions) from.ip(`neigh replace ${to.address} lladdr ${UNUSED_MAC} dev eth0 nud permanent`);
    return () => directions.forEach(([from, to]) => from.ip(`neigh del ${to.address} dev eth0`));
  }

  /** A firewall that silently drops what `from` sends to `to`, or to one of its ports. Returns a function that removes it. */
  block(from: Machine, to: Machine, port?: number): () => void {
    const rule = `to ${to.address}${port === undefined ? "" : ` ipproto tcp dport ${port}`} table 7`;
    from.ip(`neigh replace ${NET}.253 lladdr ${UNUSED_MAC} dev eth0 nud permanent`);
    from.ip(`route replace default via ${NET}.253 table 7`);
    return from.addRule(rule);
  }

  /** Like `block`, but each packet is answered with a reset: it is delivered to `from` itself, where nothing listens at that address. */
  refuse(from: Machine, to: Machine): () => void {
    from.ip("route replace local default dev lo table 8");
    return from.addRule(`to ${to.address} table 8`);
  }
}

export class Machine {
  readonly name: string;
  address: string;
  /** An idle process that keeps the namespace alive. */
  readonly #holder: ChildProcess;
  readonly #number: number;
  #rules = 0;

  constructor(number: number) {
    this.#number = number;
    this.name = `node${number}`;
    this.address = `${NET}.${number}`;
    this.#holder = spawn("unshare", ["--net", "sleep", "infinity"], { stdio: "ignore" });
  }

  /** The prefix for a command that runs on this machine. */
  get wrap(): readonly string[] {
    return ["nsenter", `--target=${this.#holder.pid}`, "--net"];
  }

  async plug(t: Teardown): Promise<void> {
    t.teardown(() => this.#holder.kill("SIGKILL"));
    await waitFor("a namespace", () => readlinkSync(`/proc/${this.#holder.pid}/ns/net`) !== readlinkSync("/proc/self/ns/net"));
    ip(`link add wire${this.#number} master bridge0 type veth peer name eth0 netns ${this.#holder.pid}`);
    // The kernel would also remove the link with the namespace, but only after a delay.
    t.teardown(() => ip(`link delete wire${this.#number}`));
    ip(`link set wire${this.#number} up`);
    for (const command of ["link set lo up", `addr add ${this.address}/24 dev eth0`, "link set eth0 up"]) this.ip(command);
  }

  unplug(): void {
    ip(`link set wire${this.#number} down`);
  }

  /** Limits what this machine sends. Packets queue for up to two seconds. Returns a function that lifts the limit. */
  throttle(kilobits: number): () => void {
    const tc = (command: string): void => call("nsenter", [...this.wrap.slice(1), "tc", "qdisc", ...command.split(" ")]);
    tc(`add dev eth0 root tbf rate ${kilobits}kbit burst 4k latency 2s`);
    return () => tc("del dev eth0 root");
  }

  /** Returns a function that removes this rule. Without its number, that would remove any rule that matches. */
  addRule(rule: string): () => void {
    const priority = 30_000 - ++this.#rules;
    this.ip(`rule add priority ${priority} ${rule}`);
    return () => this.ip(`rule del priority ${priority}`);
  }

  move(address: string): void {
    this.ip(`addr del ${this.address}/24 dev eth0`);
    this.address = address;
    this.ip(`addr add ${address}/24 dev eth0`);
  }

  ip(command: string): void {
    call("nsenter", [`--target=${this.#holder.pid}`, "--net", "ip", ...command.split(" ")]);
  }
}

function ip(command: string): void {
  call("ip", command.split(" "));
}

export function call(program: string, argv: readonly string[]): void {
  const { status, stderr, error } = spawnSync(program, argv, { encoding: "utf8" });
  if (status !== 0) throw new Error(`${program} ${argv.join(" ")}: ${error?.message ?? stderr.trim()}`);
}
