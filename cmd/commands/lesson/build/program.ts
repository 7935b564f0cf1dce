/** One process of the student's program, and its log. It ends together with whatever it has started. */
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, closeSync, fstatSync, openSync, readSync } from "node:fs";
import { join } from "node:path";
import { usageFailure } from "../../../cli/exit.ts";

const TAIL_BYTES = 32_768;

export class Program {
  readonly name: string;
  readonly port: number;
  /** Set if it has ended by itself. */
  exit: string | undefined;
  /** It has started again beside peers that knew its earlier process. */
  hasReturned = false;
  readonly #logPath: string;
  /** Where the output of the latest process begins. */
  #logStart: number | undefined;
  #child: ChildProcess | undefined;
  #exited: Promise<unknown> = Promise.resolve();

  constructor(name: string, port: number, folder: string) {
    this.name = name;
    this.port = port;
    this.#logPath = join(folder, `${name}.log`);
  }

  get isStarted(): boolean {
    return this.#child !== undefined;
  }

  /** The end of what the latest process has printed. Undefined before the first start. */
  get output(): string | undefined {
    if (this.#logStart === undefined) return undefined;
    const log = openSync(this.#logPath, "r");
    const tail = Buffer.alloc(TAIL_BYTES);
    const bytes = readSync(log, tail, { position: Math.max(this.#logStart, fstatSync(log).size - TAIL_BYTES) });
    closeSync(log);
    return tail.toString("utf8", 0, bytes);
  }

  async start([command = "", ...words]: readonly string[]): Promise<void> {
    const log = openSync(this.#logPath, "a");
    appendFileSync(log, `--- ${[command, ...words].join(" ")}\n`);
    this.#logStart = fstatSync(log).size;
    // Python would keep its output in a buffer, which a kill discards.
    const env = { ...process.env, PYTHONUNBUFFERED: "1" };
    const child = spawn(command, words, { env, detached: process.platform !== "win32", stdio: ["ignore", log, log] });
    closeSync(log);
    await once(child, "spawn").catch(({ code }: NodeJS.ErrnoException) => {
      const advice =
        code === "EACCES"
          ? "make it executable with chmod +x, or name its interpreter before it"
          : "write the program and its arguments as separate words, and build it first if it is compiled";
      throw usageFailure(`${JSON.stringify(command)} cannot be started (${code}): ${advice}`);
    });
    this.#child = child;
    this.exit = undefined;
    this.#exited = once(child, "exit");
    child.on("exit", (code, signal) => {
      if (this.#child === child) this.exit = signal ?? `exit code ${code}`;
    });
  }

  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child === undefined) return;
    killTree(child);
    await this.#exited;
  }
}

function killTree(child: ChildProcess): void {
  try {
    // Windows has no process groups.
    if (process.platform !== "win32") process.kill(-child.pid!, "SIGKILL");
    else if (child.exitCode === null) spawnSync("taskkill", ["/T", "/F", "/PID", String(child.pid)]);
  } catch {
    // The group has ended already.
  }
  child.kill("SIGKILL");
}
