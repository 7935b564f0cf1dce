/**
 * Runs the commands of the pages in examples/manual. Unlike a lesson, such a page is not one session and rarely shows output, so
 * manual.test.ts gives each command its surroundings, and this file checks that it succeeds. Output is compared where the page shows it:
 * in a console block, or as a comment that is JSON or one word. There, … stands for any text.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { credentials } from "@grpc/grpc-js";
import type { ExecutionContext } from "ava";
import { transform } from "esbuild";
import { startNode, type RunningNode, type ServeOptions } from "../../lib/server/serve.ts";
import { grpcClient } from "../api/grpc/support.ts";
import { moduleUrl } from "../support/launch.ts";
import { waitFor } from "../support/wait.ts";
import { listFiles } from "../tidy/tree.ts";
import { examplesIn, fits, type Example } from "./blocks.ts";
import type { Clone, Terminal } from "./clone.ts";
import { plain, PORTS, Translation } from "./compare.ts";
import { cloneFor, readText } from "./test-lesson.ts";

export const EXAMPLES: readonly Example[] = ["examples/manual", "cmd", "lib"]
  .flatMap(listFiles)
  .filter((path) => path.endsWith(".md"))
  .concat("examples/teaching/local-cluster.md")
  .flatMap((page) => examplesIn(page.replace(/^examples\/manual\/(.*)\.md$/, "$1"), readText(page)))
  // readme.ts runs the README's commands.
  .concat(examplesIn("README.md", readText("README.md")).filter(({ kind }) => kind === "program"));

/** The examples that have succeeded in this process. */
export const DONE = new Set<Example>();

const SERVER = /(?<!lib\/)\bconcord(?: serve| up| &|$)|^npm start/;
const EXIT_LINE = /^exit code (\d+)$/;
/** Addresses in the pages that are not this test's own. */
const FOREIGN = /example\.org|\b(?:10\.0\.0\.\d|0\.0\.0\.0)\b|\/\/etcd\d|(?<![\w.])(?:1883|2379|6379|50051|700\d|808\d)(?![\w.])/;

/** A flag of a command, or an option in a program. */
const OPTION = /(?<![\w-])--?[a-z][\w-]*|\b\w+: /g;
/** These only move a default address. */
const ADDRESS_OPTIONS = ["-h", "-p", "--first-port"];

/** Selects the examples from the first one that contains `from` up to, and without, the next one that contains `before`. */
export interface Part {
  readonly from?: string;
  readonly before?: string | undefined;
  /** For a program: code that comes before it and after it. */
  readonly around?: readonly [string, string];
}

/** One folder and one range of ports, in which the examples of several pages run. */
export class Scene {
  readonly #t: ExecutionContext;
  readonly #clone: Clone;
  readonly #ports: Translation;
  readonly #replacements = new Map<string, string>();
  readonly #terminals: Terminal[] = [];

  static async open(t: ExecutionContext): Promise<Scene> {
    const clone = await cloneFor(t, { compiles: false });
    clone.write(".curlrc", "no-progress-meter\nfail\n");
    return new Scene(t, clone);
  }

  private constructor(t: ExecutionContext, clone: Clone) {
    this.#t = t;
    this.#clone = clone;
    this.#ports = new Translation(clone.firstPort);
  }

  /** The output of the command that was started last and is still running. */
  get lastLines(): readonly string[] {
    return this.#terminals.at(-1)?.lines ?? [];
  }

  /** The real port for one of the pages' ports, from 8001 on. */
  port(documented: number): number {
    return Number(this.#ports.command(String(documented)));
  }

  path(file: string): string {
    return join(this.#clone.folder, file);
  }

  write(file: string, text: string): void {
    this.#clone.write(file, text);
  }

  /** Replaces text in later examples that stands for another machine, a port that may be in use, or the reader's own value. */
  replace(pairs: Readonly<Record<string, string>>): void {
    for (const [from, to] of Object.entries(pairs)) {
      const added = to.match(OPTION)?.find((option) => !from.includes(option) && !ADDRESS_OPTIONS.includes(option));
      if (added !== undefined) throw new Error(`${added} belongs into the page: its commands must run as they are written`);
      this.#replacements.set(from, to);
    }
  }

  /** Starts a node that a page takes for granted, in this process. */
  async node(documentedPort: number, options: Partial<ServeOptions> = {}): Promise<RunningNode> {
    const node = await startNode({
      port: this.port(documentedPort),
      peers: [],
      pingEveryMs: 1_000,
      log: { silent: true },
      memory: (options.folder ?? options.storage) === undefined,
      ...options,
    });
    this.#t.teardown(() => node.stop());
    return node;
  }

  /** Runs a page's examples in order. Resolves with the output of the last one. */
  async page(page: string, { from = "", before, around }: Part = {}): Promise<readonly string[]> {
    const all = EXAMPLES.filter((example) => example.page === page);
    const start = all.findIndex(({ text }) => text.includes(from));
    const end = before === undefined ? all.length : all.findIndex(({ text }, at) => at > start && text.includes(before));
    if (start < 0 || end < 0) throw new Error(`${page} has no example with ${JSON.stringify(start < 0 ? from : before)}`);
    let lines: readonly string[] = [];
    for (const example of all.slice(start, end)) {
      if (example.kind === "unknown" || example.kind === "script") continue;
      lines = example.kind === "program" ? await this.#program(example, around) : await this.#command(example);
      DONE.add(example);
    }
    return lines;
  }

  /** Runs a command that prepares a page's examples. */
  prepare(text: string): Promise<readonly string[]> {
    return this.#command({ page: "the preparation", kind: "command", text, input: [], shown: [] });
  }

  /** Stops all commands that are still running. */
  async stop(): Promise<void> {
    await Promise.all(this.#terminals.splice(0).map((terminal) => terminal.interrupt()));
  }

  #adapt({ page, text }: Example): string {
    const replaced = [...this.#replacements].reduce((line, [from, to]) => line.replaceAll(from, to), text);
    const unknownPort = replaced.match(/(?<![\w.])80\d\d(?![\w.])/g)?.find((port) => Number(port) > 8000 + PORTS);
    const foreign = FOREIGN.exec(replaced)?.[0] ?? unknownPort;
    if (foreign !== undefined) throw new Error(`${page}: replace ${foreign} in manual.test.ts with an address of the test: ${text}`);
    return this.#ports.command(replaced);
  }

  async #program(example: Example, [first, last]: readonly [string, string] = ["", ""]): Promise<string[]> {
    const source = this.#adapt({ ...example, text: [first, example.text, last].join("\n") })
      .replaceAll("node_modules/concord/", "")
      .replace(/(?<=from |import\()"concord(?:\/(\w+))?"/g, (_, part?: string) => {
        const path = part === undefined ? "index" : part === "client" ? "client/sdk/connect" : `client/adapters/${part}`;
        return `"${moduleUrl(`lib/${path}.ts`)}"`;
      });
    this.write("program.mjs", (await transform(source, { loader: "ts", target: "node26" })).code);
    return this.#toEnd(example, "node program.mjs");
  }

  async #command(example: Example): Promise<readonly string[]> {
    const { text, input, shown } = example;
    const own = /\bconcord up\b/.test(text) ? `CONCORD_PORT=${this.port(8001)} ` : "";
    const command = own + this.#adapt(example).replace(/(?<=^|\s)(?:npx )?concord(?=\s|$)/g, "node cmd/concord");
    if (command.startsWith("grpcurl ")) return [JSON.stringify(await this.#grpcurl(command))];
    if (SERVER.test(text) || /^curl -N |&$/.test(text)) return this.#inBackground(example, command.replace(/ &$/, ""));
    if (input.length > 0) this.write("input", `${input.join("\n")}\n`);
    // Replication is asynchronous, so a command that reads is repeated until it shows what the page shows.
    const isRead = input.length === 0 && shown.length > 0;
    let problem: unknown;
    return waitFor(`${text} to succeed`, async () => {
      try {
        const lines = await this.#toEnd(example, input.length > 0 ? `${command} < input` : command);
        const printed = lines.map((line) => masked(this.#ports.output(line)));
        const missing = shown.find((line) => !printed.some((one) => fits(one, masked(line))));
        if (missing === undefined) return lines;
        throw new Error(`${example.page}: ${text} did not print ${missing}\n${lines.join("\n")}`);
      } catch (error) {
        problem = error;
        if (isRead) return undefined;
        throw error;
      }
    }).catch(() => Promise.reject(problem as Error));
  }

  async #toEnd({ page, text }: Example, command: string): Promise<string[]> {
    const lines = await this.#clone.run(`${command}\nprintf '\\nexit code %s\\n' $?`);
    // redis-cli exits with 0 after an error reply.
    const isErrorReply = text.startsWith("redis-cli") && lines.some((line) => /^[A-Z]{3,} /.test(line));
    // Standard error has its own pipe, so its lines may follow the exit code.
    const endAt = lines.findLastIndex((line) => line.startsWith("exit code "));
    if (lines[endAt] !== "exit code 0" || isErrorReply) throw new Error(`${page}: ${text} failed\n${lines.join("\n")}`);
    return lines.filter((line, at) => line !== "" && at !== endAt);
  }

  async #inBackground({ page, text }: Example, command: string): Promise<readonly string[]> {
    const terminal = this.#clone.open(`${command}\nprintf '\\nexit code %s\\n' $?`);
    this.#terminals.push(terminal);
    this.#t.teardown(() => void (this.#t.passed || this.#t.log([text, ...terminal.lines.slice(-30)].join("\n"))));
    const ready = /\bup\b|^npm start/.test(text) ? /nodes are up/ : /listens on/;
    if (SERVER.test(text)) await waitFor(`${text} to start`, () => terminal.lines.some((line) => ready.test(line) || EXIT_LINE.test(line)));
    if (terminal.lines.some((line) => EXIT_LINE.test(line))) throw new Error(`${page}: ${text} ended\n${terminal.lines.join("\n")}`);
    return terminal.lines;
  }

  /** Debian has no grpcurl, so grpc-js sends the command's method, message and header. */
  async #grpcurl(command: string): Promise<unknown> {
    const form = /^grpcurl (?:-plaintext|-cacert (\S+))(?: -H "(\w+): (.*?)")? -d '(.*)' localhost:(\d+) ((\w+)\.\w+)\/(\w+)$/.exec(
      command,
    );
    if (form === null) throw new Error(`this form of grpcurl is not understood: ${command}`);
    const [, ca, header, value = "", message = "", port, service = "", file, method = ""] = form;
    const secure = ca === undefined ? undefined : credentials.createSsl(readFileSync(this.path(ca)));
    const { call } = grpcClient(this.#t, Number(port), `${file}.proto`, service, secure);
    const response = (await call(method, JSON.parse(message) as object, header === undefined ? {} : { [header]: value })) as object;
    this.#t.like(response, { error_message: "" }, command);
    return response;
  }
}

/** Also masks the leader, which etcd chooses. */
function masked(line: string): string {
  return plain(line.replace(/leader is \w+/g, "…"));
}
