/**
 * Machines for a campaign: network namespaces on one bridge. Requires Linux with `ip`, `unshare` and `nsenter`, but no privileges: the
 * namespaces belong to a temporary user namespace.
 */
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ROOT } from "../support/launch.ts";
import { waitFor } from "../support/wait.ts";

export const NET = "10.77.0";
const UNUSED_MAC = "02:00:00:00:00:99";

interface Row {
  readonly name: string;
  readonly id: string;
  readonly state: string;
}

export function isInsideNamespace(): boolean {
  return process.env["TORTURE_INSIDE"] !== undefined;
}

/** Runs this program again in a new namespace, which has no other network and its own mounts. */
export async function restartInNamespace(): Promise<{ readonly kept: boolean }> {
  const argv = ["--user", "--map-root-user", "--net", "--mount", process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const child = spawn("unshare", argv, { stdio: "inherit", cwd: ROOT, env: { ...process.env, TORTURE_INSIDE: "yes" } });
  const [code] = (await once(child, "close")) as [number | null];
  return { kept: code === 0 };
}

export class Site {
  readonly machines: readonly Machine[];

  private constructor(machines: readonly Machine[]) {
    this.machines = machines;
  }

  static async open(count: number): Promise<Site> {
    const folder = await mkdtemp(join(tmpdir(), "concord-members-"));
    ip("link set lo up");
    ip("link add bridge0 type bridge");
    ip(`addr add ${NET}.254/24 dev bridge0`);
    ip("link set bridge0 up");
    const machines = Array.from({ length: count }, (_, at) => new Machine(at + 1, folder));
    await sleep(300);
    for (const machine of machines) machine.plug();
    return new Site(machines);
  }

  async close(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.end()));
    ip("link delete bridge0");
    await rm(this.machines[0]!.folder, { recursive: true, force: true });
  }

  /** Whether every node not in `without` lists `count` members, all of them up. */
  async allKnow(count: number, without: readonly Machine[] = []): Promise<boolean> {
    const lists = await Promise.all(this.machines.filter((machine) => !without.includes(machine)).map((machine) => machine.members()));
    return lists.every((rows) => rows?.length === count && rows.every(({ state }) => state === "up"));
  }

  partition(one: Machine, other: Machine): void {
    // Packets to a nonexistent MAC address are dropped silently.
    one.ip(`neigh replace ${other.address} lladdr ${UNUSED_MAC} dev eth0 nud permanent`);
    other.ip(`neigh replace ${one.address} lladdr ${UNUSED_MAC} dev eth0 nud permanent`);
  }

  join(one: Machine, other: Machine): void {
    one.ip(`neigh del ${other.address} dev eth0`);
    other.ip(`neigh del ${one.address} dev eth0`);
  }

  /** A firewall that silently drops what `from` sends to this port of `to`. Returns a function that removes it. */
  block(from: Machine, to: Machine, port: number): () => void {
    const rule = `to ${to.address} ipproto tcp dport ${port} table 7`;
    from.ip(`neigh replace ${NET}.253 lladdr ${UNUSED_MAC} dev eth0 nud permanent`);
    from.ip(`route replace default via ${NET}.253 table 7`);
    from.ip(`rule add ${rule}`);
    return () => from.ip(`rule del ${rule}`);
  }

  async until(what: string, condition: () => Promise<unknown>): Promise<void> {
    await waitFor(what, async () => Boolean(await condition()));
  }
}

export class Machine {
  readonly name: string;
  readonly folder: string;
  readonly lines: string[] = [];
  address: string;
  /** An idle process that keeps the namespace alive. */
  readonly #holder: ChildProcess;
  readonly #number: number;
  #node: ChildProcess | undefined;
  ended: Promise<number | null> = Promise.resolve(null);

  constructor(number: number, folder: string) {
    this.#number = number;
    this.name = `node${number}`;
    this.folder = folder;
    this.address = `${NET}.${number}`;
    this.#holder = spawn("unshare", ["--net", "sleep", "infinity"], { stdio: "ignore" });
  }

  /** The prefix for a command that runs on this machine. */
  get wrap(): readonly string[] {
    return ["nsenter", `--target=${this.#holder.pid}`, "--net"];
  }

  plug(): void {
    ip(`link add wire${this.#number} master bridge0 type veth peer name eth0 netns ${this.#holder.pid}`);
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

  move(address: string): void {
    this.ip(`addr del ${this.address}/24 dev eth0`);
    this.address = address;
    this.ip(`addr add ${address}/24 dev eth0`);
  }

  ip(command: string): void {
    call("nsenter", [`--target=${this.#holder.pid}`, "--net", "ip", ...command.split(" ")]);
  }

  start(more: readonly string[]): void {
    const flags = [`--id=${this.name}`, "--port=8001", `--host=${this.address}`, "--insecure", "--pingfreq=1", "--timeout=3"];
    const inside = [
      `--target=${this.#holder.pid}`,
      "--net",
      process.execPath,
      "dist/cmd/main.js",
      "serve",
      `--data=${join(this.folder, this.name)}`,
    ];
    const child = spawn("nsenter", [...inside, ...flags, ...more], { cwd: ROOT, stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (text: Buffer) => this.lines.push(...text.toString().trim().split("\n")));
    this.#node = child;
    this.ended = once(child, "close").then(([code]) => code as number | null);
  }

  async stop(): Promise<void> {
    this.#node?.kill("SIGTERM");
    await this.ended;
  }

  async end(): Promise<void> {
    this.#node?.kill("SIGKILL");
    await this.ended;
    // The kernel would also remove the link with the namespace, but only after a delay.
    ip(`link delete wire${this.#number}`);
    this.#holder.kill("SIGKILL");
  }

  async members(): Promise<readonly Row[] | undefined> {
    const response = await this.#request("/v1/members");
    return response === undefined ? undefined : ((await response.json()) as { members: Row[] }).members;
  }

  async stateOf({ name }: Machine): Promise<string | undefined> {
    return (await this.members())?.find((row) => row.name === name)?.state;
  }

  async put(key: string, body: string): Promise<void> {
    const { status } = await fetch(`http://${this.address}:8001/v1/kv/${key}`, { method: "PUT", body });
    if (status !== 200) throw new Error(`${this.name} rejected a write: ${status}`);
  }

  async get(key: string): Promise<boolean> {
    return (await this.#request(`/v1/kv/${key}`))?.status === 200;
  }

  #request(path: string): Promise<Response | undefined> {
    return fetch(`http://${this.address}:8001${path}`, { signal: AbortSignal.timeout(2_000) }).catch(() => undefined);
  }
}

function ip(command: string): void {
  call("ip", command.split(" "));
}

export function call(program: string, argv: readonly string[]): void {
  const { status, stderr, error } = spawnSync(program, argv, { encoding: "utf8" });
  if (status !== 0) throw new Error(`${program} ${argv.join(" ")}: ${error?.message ?? stderr.trim()}`);
}
