/** What a check does to the student's nodes and expects of them. Each action is noted, so that a failure can be told as a story. */
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { Prng } from "../../../../lib/sim/prng.ts";
import type { StudentCluster } from "./cluster.ts";
import type { Link } from "./link.ts";
import type { Answer, Program, Request } from "./program.ts";

/** `last`: the action whose outcome is wrong. */
export class Mistake extends Error {
  readonly details: { readonly last: string; readonly expected: string; readonly seen: string; readonly hint: string };
  /** The program does not run or answer, so no further check can tell anything. */
  readonly isFatal: boolean;

  constructor(details: Mistake["details"], isFatal = false) {
    super(details.hint);
    this.details = details;
    this.isFatal = isFatal;
  }
}

/** A status, and the JSON of the body if that matters. */
export interface Wanted {
  readonly status: number;
  readonly json?: unknown;
}

export interface SceneOptions {
  readonly cluster: StudentCluster;
  readonly prng: Prng;
  /** How long an answer may take, and a write on its way to the peers. */
  readonly waitMs: number;
  readonly stopping: AbortSignal;
}

const POLL_MS = 50;
/** The nodes ping every second, so a whole round lies between two uses of a link that are this far apart. */
const ROUND_MS = 1_500;
/** An interpreter or a compiler may take long to start. */
const START_FACTOR = 3;

const KEYS = ["city", "colour", "fruit", "river", "song", "tree", "tool", "bird", "game", "dish", "boat", "lamp"];

export class Scene {
  readonly story: string[] = [];
  readonly cluster: StudentCluster;
  /** The nodes, in an order that the seed chooses. */
  readonly nodes: readonly [Program, Program, Program];
  readonly #options: SceneOptions;
  readonly #number: number;
  #keys = 0;
  #cutOff: Program | undefined;

  /** `number` keeps the keys of the scenes apart. */
  constructor(options: SceneOptions, number: number) {
    const { cluster, prng } = options;
    const first = prng.below(3);
    this.cluster = cluster;
    this.nodes = [0, 1, 2].map((at) => cluster.nodes[(first + at) % 3]!) as [Program, Program, Program];
    this.#options = options;
    this.#number = number;
  }

  newKey(): string {
    return `${this.#options.prng.pick(KEYS)}-${this.#number}${++this.#keys}`;
  }

  /** Sends one request, whose answer must be as wanted. */
  async ask(node: Program, request: Request, wanted: Wanted, hint: string): Promise<Answer> {
    const answer = await this.#send(node, request);
    if (!fits(answer, wanted))
      throw new Mistake({ last: textOf(node, request), expected: wantedText(wanted), seen: answerText(answer), hint });
    this.story.push(`${textOf(node, request)}: ${answer.status}`);
    return answer;
  }

  put(node: Program, key: string, value: unknown, hint = "POST /store stores the pair of its body, and answers 200."): Promise<Answer> {
    return this.ask(node, { method: "POST", path: "/store", body: JSON.stringify({ key, value }) }, { status: 200 }, hint);
  }

  delete(node: Program, key: string): Promise<Answer> {
    return this.ask(
      node,
      { ...readOf(key), method: "DELETE" },
      { status: 200 },
      "DELETE /store/key?key=… removes the key, and answers 200.",
    );
  }

  /** `value`: undefined for a key that must be missing. */
  shows(node: Program, key: string, value: unknown, hint: string): Promise<Answer> {
    return this.ask(node, readOf(key), wantedOf(value), hint);
  }

  /** All running nodes come to show the value, apart from one that is cut off. */
  async spreads(key: string, value: unknown, hint: string): Promise<void> {
    const nodes = this.cluster.nodes.filter((node) => node.isStarted && node !== this.#cutOff);
    for (const node of nodes) if (!(await this.#until(() => this.#hasValue(node, key, value)))) await this.#late(node, key, value, hint);
    const names = nodes.map(({ name }) => name).join(", ");
    this.story.push(`${names}: ${key} is ${value === undefined ? "missing" : JSON.stringify(value)}`);
  }

  /** All nodes come to give one answer, which is returned. */
  async agree(request: Request, hint: string): Promise<Answer> {
    const { nodes } = this.cluster;
    let answers: Answer[] = [];
    const isEqual = async (): Promise<boolean> => {
      answers = await Promise.all(nodes.map((node) => this.#send(node, request)));
      return answers.every((answer) => fits(answer, { status: 200, json: jsonIn(answers[0]!) ?? null }));
    };
    if (await this.#until(isEqual)) return answers[0]!;
    const seen = answers.map((answer, at) => `${nodes[at]!.name}: ${answerText(answer)}`).join(", ");
    throw new Mistake({
      last: `${this.#later}, all nodes: ${request.method} ${request.path}`,
      expected: "200, and one answer",
      seen,
      hint,
    });
  }

  async start(nodes: readonly Program[]): Promise<void> {
    for (const node of nodes) await this.cluster.start(node);
    for (const node of nodes) {
      const ping = () => node.send(PING, this.#deadline()).then(Boolean, () => node.exit !== undefined);
      const isUp = await this.#until(ping, START_FACTOR * this.#options.waitMs);
      const last = `${node.name} is started with --port, --peers, --pingfreq and --timeout`;
      this.#checkRuns(last);
      const hint = "Listen on 127.0.0.1, at the port of --port=…, and answer GET /ping.";
      if (!isUp) throw new Mistake({ last, expected: "an answer to GET /ping", seen: `none. ${outputOf(node)}`, hint }, true);
    }
  }

  async kill(node: Program): Promise<void> {
    await node.kill();
    this.story.push(`${node.name} is killed.`);
  }

  async restart(node: Program): Promise<void> {
    this.story.push(`${node.name} starts again, with an empty memory.`);
    await this.start([node]);
  }

  /** Resolves when the nodes have noticed the cut. */
  async cut(node: Program): Promise<void> {
    const links = [...this.cluster.linksFrom(node), ...this.cluster.linksTo(node)];
    for (const link of links) link.cut();
    this.#cutOff = node;
    this.story.push(`${node.name} is cut off from the others.`);
    await this.round(links);
  }

  /** The node's own messages get through first, and must not change the value that the others show. */
  async returns(node: Program, key: string, value: unknown, hint: string): Promise<void> {
    const [links, others] = [this.cluster.linksFrom(node), this.nodes.filter((other) => other !== node)];
    for (const link of links) link.join();
    this.story.push(`${node.name} reaches the others again.`);
    await this.round(links, async () => {
      for (const other of others) if (!(await this.#hasValue(other, key, value))) await this.shows(other, key, value, hint);
    });
    this.heal();
    await this.spreads(key, value, `${node.name} has missed the change. A repair must bring it, also if it is a deletion.`);
  }

  heal(): void {
    for (const link of this.cluster.links) link.join();
    this.#cutOff = undefined;
    this.story.push("All links work again.");
  }

  /** Waits until a round of pings has used the links. A node that sends none is caught by a later step. */
  async round(links: readonly Link[], meanwhile?: () => Promise<void>): Promise<void> {
    for (const link of links) link.uses = [];
    await this.#until(async () => {
      const isOver = links.every(({ uses }) => uses.length > 0 && uses.at(-1)! - uses[0]! >= ROUND_MS);
      await meanwhile?.();
      return isOver;
    });
  }

  /** Gives a loop of requests the time to show. */
  async watchLinks(): Promise<void> {
    await this.#until(async () => false, ROUND_MS);
  }

  get #later(): string {
    return `${this.#options.waitMs / 1_000} s later`;
  }

  async #late(node: Program, key: string, value: unknown, hint: string): Promise<void> {
    this.story.push(`${this.#later}:`);
    await this.shows(node, key, value, hint);
  }

  async #hasValue(node: Program, key: string, value: unknown): Promise<boolean> {
    return fits(await this.#send(node, readOf(key)), wantedOf(value));
  }

  async #until(isMet: () => Promise<boolean>, limitMs = this.#options.waitMs): Promise<boolean> {
    const endMs = performance.now() + limitMs;
    while (!(await isMet())) {
      if (performance.now() >= endMs) return false;
      await sleep(POLL_MS, undefined, { signal: this.#options.stopping });
      this.#checkLinks();
    }
    return true;
  }

  #deadline(): AbortSignal {
    return AbortSignal.any([this.#options.stopping, AbortSignal.timeout(this.#options.waitMs)]);
  }

  async #send(node: Program, request: Request): Promise<Answer> {
    const [last, signal] = [textOf(node, request), this.#deadline()];
    try {
      return await node.send(request, signal);
    } catch (error) {
      // A crash breaks the connection before the process has ended.
      if (!signal.aborted) await this.#until(async () => node.exit !== undefined, ROUND_MS);
      this.#options.stopping.throwIfAborted();
      this.#checkLinks();
      this.#checkRuns(last);
      const seen = signal.aborted ? `none within ${this.#options.waitMs / 1_000} s` : (error as Error).message;
      const hint = signal.aborted
        ? "The program hangs. Answer each request, and do not wait for a peer first."
        : "Answer each request in HTTP.";
      throw new Mistake({ last, expected: "an answer", seen, hint }, true);
    }
  }

  #checkLinks(): void {
    if (!this.cluster.links.some(({ isFlooded }) => isFlooded)) return;
    const hint = "The nodes send one pair round and round. POST /replicate must not push it on.";
    throw new Mistake({ last: "Between the nodes", expected: "a few requests", seen: "hundreds", hint }, true);
  }

  #checkRuns(last: string): void {
    const ended = this.cluster.nodes.find(({ isStarted, exit }) => isStarted && exit !== undefined);
    if (ended === undefined) return;
    const hint = "The program has crashed. Catch the errors of requests to peers, and of bad input.";
    throw new Mistake(
      { last, expected: "a running node", seen: `${ended.name} has ended with ${ended.exit}. ${outputOf(ended)}`, hint },
      true,
    );
  }
}

export const PING: Request = { method: "GET", path: "/ping" };

export function readOf(key: string): Request {
  return { method: "GET", path: `/store/key?key=${encodeURIComponent(key)}` };
}

function wantedOf(value: unknown): Wanted {
  return value === undefined ? { status: 404 } : { status: 200, json: { value } };
}

/** Undefined if the body is no JSON. */
export function jsonIn({ text }: Answer): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function fits(answer: Answer, { status, json }: Wanted): boolean {
  return answer.status === status && (json === undefined || isDeepStrictEqual(jsonIn(answer), json));
}

function textOf({ name }: Program, { method, path, body }: Request): string {
  return `${name}: ${method} ${path}${body === undefined ? "" : ` ${body}`}`;
}

function wantedText({ status, json }: Wanted): string {
  return json === undefined ? String(status) : `${status} ${JSON.stringify(json)}`;
}

export function answerText(answer: Answer): string {
  return `${answer.status} ${answer.text.trim().slice(0, 120)}${jsonIn(answer) === undefined ? " (which is not JSON)" : ""}`;
}

/** Leaves out stack frames and the properties of errors, which would push the message out of sight. Python names its files there. */
function outputOf({ output }: Program): string {
  const lines = output.split("\n").filter((line) => /^[^\s}]|^ +File /.test(line));
  return lines.length === 0 ? "It has printed nothing." : ["Its last lines:", ...lines.slice(-12)].join("\n");
}
