/** One process of the student's program. It gets a process group of its own, so that it ends together with whatever it has started. */
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { request, type IncomingMessage } from "node:http";
import { usageFailure } from "../../../cli/exit.ts";

export interface Answer {
  readonly status: number;
  readonly text: string;
}

export interface Request {
  readonly method: string;
  readonly path: string;
  readonly body?: string;
}

const OUTPUT_CHARS_KEPT = 4_000;
const ANSWER_CHARS_MAX = 100_000;

export class Program {
  readonly name: string;
  readonly port: number;
  /** The end of what it has printed. */
  output = "";
  /** Set if it has ended by itself. */
  exit: string | undefined;
  #child: ChildProcess | undefined;
  #closed: Promise<unknown> = Promise.resolve();

  constructor(name: string, port: number) {
    this.name = name;
    this.port = port;
  }

  get isStarted(): boolean {
    return this.#child !== undefined;
  }

  async start([command = "", ...words]: readonly string[]): Promise<void> {
    const child = spawn(command, words, { detached: true, stdio: ["ignore", "pipe", "pipe"] });
    await once(child, "spawn").catch(({ code }: NodeJS.ErrnoException) => {
      throw usageFailure(`${JSON.stringify(command)} cannot be started (${code}): write the program and its arguments as separate words`);
    });
    [this.#child, this.output, this.exit] = [child, "", undefined];
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => (this.output = (this.output + text).slice(-OUTPUT_CHARS_KEPT)));
    this.#closed = once(child, "exit");
    child.on("close", (code, signal) => void (this.#child === child && (this.exit = signal ?? `exit code ${code}`)));
  }

  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child === undefined) return;
    try {
      process.kill(-child.pid!, "SIGKILL");
    } catch {
      // The group has ended already.
    }
    await this.#closed;
  }

  /** Each request has its own connection, so none outlives a restart. Rejects if there is no whole answer. */
  async send({ method, path, body }: Request, signal: AbortSignal): Promise<Answer> {
    const headers = body === undefined ? {} : { "content-type": "application/json", "content-length": Buffer.byteLength(body) };
    const sent = request({ host: "127.0.0.1", port: this.port, method, path, headers, agent: false, signal }).end(body);
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    sent.on("error", () => undefined);
    let text = "";
    for await (const chunk of response.setEncoding("utf8")) if ((text += chunk as string).length > ANSWER_CHARS_MAX) break;
    return { status: response.statusCode!, text };
  }
}
