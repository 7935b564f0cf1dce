/** A child process that responds to each input line with a line of JSON. It is restarted after a crash. */
import { spawn, type ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import { scriptOf } from "../support/launch.ts";

export class LineChild<Task, Report> {
  readonly #file: string;
  readonly #stderr: "inherit" | "ignore";
  #process: ChildProcess | undefined;
  #lines: AsyncIterator<string> | undefined;

  constructor(file: string, stderr: "inherit" | "ignore" = "inherit") {
    this.#file = file;
    this.#stderr = stderr;
  }

  /** Resolves with undefined if the process died before it responded. */
  async request(task: Task): Promise<Report | undefined> {
    if (this.#process === undefined) this.#start();
    this.#process!.stdin!.write(`${JSON.stringify(task)}\n`);
    const { value, done } = await this.#lines!.next();
    if (done !== true) return JSON.parse(value) as Report;
    this.#process = undefined;
    return undefined;
  }

  end(): void {
    this.#process?.kill("SIGKILL");
  }

  #start(): void {
    const child = spawn(process.execPath, scriptOf(this.#file), { stdio: ["pipe", "pipe", this.#stderr] });
    child.stdin.on("error", () => undefined);
    this.#process = child;
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  }
}
