/** What a check does to the student's nodes and expects of them. Each action is noted, so that a failure can be told as a story. */
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, stripVTControlCharacters } from "node:util";
import type { Prng } from "../../../../lib/sim/prng.ts";
import { printable } from "../../../cli/terminal.ts";
import type { Design, StudentCluster } from "./cluster.ts";
import { lastLinesOf } from "./evidence.ts";
import { answerText, deletionOf, jsonIn, PING, post, readOf, requestText, send, shortened, type Answer, type Request } from "./http.ts";
import { carriesData, hasSucceeded, mentions, touches, type Message, type Network, type Rule } from "./network.ts";
import type { Program } from "./program.ts";

export interface Finding {
  /** The action whose outcome is wrong. */
  readonly last: string;
  readonly expected: string;
  readonly seen: string;
  readonly hint: string;
}

export class Mistake extends Error {
  readonly finding: Finding;
  /** The program does not start, so no further check can tell anything. */
  readonly isFatal: boolean;

  constructor(finding: Finding, isFatal = false) {
    super(finding.hint);
    this.finding = finding;
    this.isFatal = isFatal;
  }
}

/** `json` is the whole body, or "any" for a body that only has to be JSON. */
export interface Wanted {
  readonly status: number;
  readonly json?: object | "any";
}

export interface SceneOptions {
  /** How long an answer may take, and a write on its way to the peers. */
  readonly waitMs: number;
  readonly stopping: AbortSignal;
  /** Tells the student why nothing seems to happen. */
  notify(text: string): void;
}

export const PUSHED = "After it has stored a write, a node sends it to every address in --peers.";
export const DELETION_PUSHED = "Push a deletion to the peers, as you push a write.";
export const NEW_NAME =
  "The node has restarted and counts from 1 again, so its peers take new writes for old ones. Draw a new name for the dots at each start.";

const POLL_MS = 40;
/** A compiler may take long. */
const START_FACTOR = 20;
/** On a busy machine, a repair that sends one pair at a time takes long. */
const PROGRESS_FACTOR = 5;
/** A crash breaks the connection before the process has ended. */
const CRASH_MS = 500;

const KEYS = ["city", "colour", "fruit", "river", "song", "tree", "tool", "bird", "game", "dish", "boat", "lamp"];

export class Scene {
  readonly story: string[] = [];
  readonly cluster: StudentCluster;
  readonly network: Network;
  readonly options: SceneOptions;
  /** The nodes, in an order that the seed chooses. */
  readonly nodes: readonly [Program, Program, Program];
  readonly #prng: Prng;
  readonly #number: number;
  #keys = 0;
  /** The node that took the last write or deletion, and the messages since. */
  #lastChange: { readonly node: Program; readonly sent: () => Message[] } | undefined;

  /** `number` keeps the keys of the scenes apart. */
  constructor(cluster: StudentCluster, options: SceneOptions, prng: Prng, number: number) {
    const first = prng.below(3);
    this.cluster = cluster;
    this.network = cluster.network;
    this.options = options;
    this.nodes = [0, 1, 2].map((at) => cluster.nodes[(first + at) % 3]!) as [Program, Program, Program];
    this.#prng = prng;
    this.#number = number;
  }

  get design(): Design | undefined {
    return this.cluster.joined?.design;
  }

  get later(): string {
    return `${this.#spreadMs / 1_000} s later`;
  }

  /** Real nodes also use each other's proxies. A cut then hits unexpected links, and they need some rounds to find other ways. */
  get #spreadMs(): number {
    return this.options.waitMs * (this.design === "real" ? 3 : 1);
  }

  /** No key is a part of another, so a message can be searched for one. */
  newKey(): string {
    return `${this.#prng.pick(KEYS)}-${this.#number}${String.fromCodePoint(0x61 + this.#keys++)}`;
  }

  /** Returns a function that lists the messages between the nodes from now on. */
  watch(): () => Message[] {
    const from = this.network.messages.length;
    return () => this.network.messages.slice(from);
  }

  /** Sends one request, whose answer must be as wanted. */
  async ask(node: Program, request: Request, wanted: Wanted, hint: string): Promise<Answer> {
    const answer = await this.send(node, request);
    const last = `${node.name}: ${requestText(request)}`;
    if (!fits(answer, wanted)) throw new Mistake({ last, expected: wantedText(wanted), seen: seenText(answer), hint });
    this.story.push(`${last}: ${answer.status}`);
    return answer;
  }

  put(node: Program, key: string, value: unknown, hint = "POST /store stores its pair, and answers 200 with any JSON."): Promise<Answer> {
    this.#lastChange = { node, sent: this.watch() };
    return this.ask(node, post("/store", JSON.stringify({ key, value })), { status: 200, json: "any" }, hint);
  }

  replicate(node: Program, key: string, value: unknown): Promise<Answer> {
    const hint = "POST /replicate takes a pair, as POST /store does.";
    return this.ask(node, post("/replicate", JSON.stringify({ key, value })), { status: 200 }, hint);
  }

  delete(node: Program, key: string, hint = "DELETE /store/key?key=… removes the key, and answers 200."): Promise<Answer> {
    this.#lastChange = { node, sent: this.watch() };
    return this.ask(node, deletionOf(key), { status: 200 }, hint);
  }

  /** `value`: undefined for a key that must be missing. */
  shows(node: Program, key: string, value: unknown, hint: string): Promise<Answer> {
    return this.ask(node, readOf(key), wantedOf(value), hint);
  }

  /** Like `shows`, but adds to the story only if it fails. */
  async stillShows(node: Program, key: string, value: unknown, hint: string): Promise<void> {
    await this.shows(node, key, value, hint);
    this.story.pop();
  }

  async has(node: Program, key: string, value: unknown): Promise<boolean> {
    return fits(await this.send(node, readOf(key)), wantedOf(value));
  }

  /** The nodes come to show the value. */
  async spreads(key: string, value: unknown, hint: string, nodes: readonly Program[] = this.cluster.nodes): Promise<void> {
    for (const node of nodes) {
      if (await this.until(() => this.has(node, key, value))) continue;
      this.story.push(`${this.later}:`);
      const blamesPush = hint === PUSHED || hint === DELETION_PUSHED;
      await this.shows(node, key, value, (blamesPush ? this.#hintAfterPush(node, key, value) : undefined) ?? hint);
    }
    const names = nodes.map(({ name }) => name).toSorted();
    this.story.push(`${names.join(", ")}: ${key} is ${value === undefined ? "missing" : shortened(JSON.stringify(value))}`);
  }

  /** If the change has reached the node, the fault is not in the pushing. A deletion by dots need not name its key. */
  #hintAfterPush(to: Program, key: string, value: unknown): string | undefined {
    const { node: from, sent } = this.#lastChange ?? {};
    const isDeletedDot = value === undefined && this.design === "dots";
    const isPush = (one: Message): boolean =>
      one.from === from && one.to === to && carriesData(one) && (isDeletedDot || mentions(one, key));
    if (this.design === "real" || sent?.().some((one) => isPush(one) && hasSucceeded(one)) !== true) return undefined;
    if (this.design === "dots" && from!.hasReturned && value !== undefined) return NEW_NAME;
    const rule = isDeletedDot ? "A merge goes through all your keys, also those that the push lacks." : "Check what it does with the push.";
    return `${to.name} has answered the push, and has not applied it. ${rule}`;
  }

  /** All nodes come to give one answer with status 200, which is returned. */
  async agree(request: Request, hint: string): Promise<Answer> {
    const { nodes } = this.cluster;
    let answers: Answer[] = [];
    const isEqual = async (): Promise<boolean> => {
      answers = await Promise.all(nodes.map((node) => this.send(node, request)));
      return answers.every((answer) => fits(answer, { status: 200, json: jsonIn(answers[0]!) ?? {} }));
    };
    if (await this.until(isEqual)) return answers[0]!;
    const seen = answers.map((answer, at) => `${nodes[at]!.name}: ${seenText(answer)}`).join("\n");
    throw new Mistake({ last: `${this.later}, all nodes: ${requestText(request)}`, expected: "200, and one answer", seen, hint });
  }

  /** Waits for something to happen between the nodes. */
  async awaits(isMet: () => boolean, expected: string, hint: string, limitMs?: number): Promise<void> {
    if (await this.until(isMet, limitMs)) return;
    throw new Mistake({
      last: `${(limitMs ?? this.#spreadMs) / 1_000} s later, between the nodes`,
      expected,
      seen: "it has not happened",
      hint,
    });
  }

  /** There must be no such message. */
  forbid(message: Message | undefined, expected: string, hint: string): void {
    if (message === undefined) return;
    throw new Mistake({ last: `${message.from.name} calls ${message.to.name}`, expected, seen: requestText(message.request), hint });
  }

  async start(nodes: readonly Program[], how = { isLone: false }): Promise<void> {
    for (const node of nodes) await this.cluster.start(node, how);
    for (const node of nodes) await this.#awaitStart(node);
  }

  async kill(node: Program): Promise<void> {
    await node.kill();
    this.story.push(`${node.name} is killed.`);
  }

  async restart(node: Program, how = { isLone: false }): Promise<void> {
    this.story.push(`${node.name} starts again.`);
    node.hasReturned = !how.isLone;
    await this.start([node], how);
  }

  setRule(rule: Rule, line: string): void {
    this.network.setRule(rule);
    this.story.push(line);
  }

  cut(node: Program): void {
    this.setRule((link) => (touches(link, node) ? "cut" : "pass"), `${node.name} is cut off from the others.`);
  }

  heal(): void {
    this.setRule(() => "pass", "All links work again.");
  }

  repeat(message: Message): Promise<void> {
    return this.network.repeat(message, this.#deadline());
  }

  /** Gives something that must not happen the time to happen. */
  async pause(ms: number): Promise<void> {
    await this.until(() => false, ms);
  }

  /** Without a limit of its own, the wait goes on for a while if a repair is making progress. */
  async until(isMet: () => boolean | Promise<boolean>, limitMs?: number): Promise<boolean> {
    const startMs = performance.now();
    const endMs = (): number => {
      if (limitMs !== undefined) return startMs + limitMs;
      const extendedMs = Math.max(startMs + this.#spreadMs, this.network.progressMs + this.#spreadMs / 2);
      return Math.min(extendedMs, startMs + PROGRESS_FACTOR * this.#spreadMs);
    };
    while (!(await isMet())) {
      if (performance.now() >= endMs()) return false;
      await sleep(POLL_MS, undefined, { signal: this.options.stopping });
      this.checkHealth();
    }
    return true;
  }

  async send(node: Program, request: Request): Promise<Answer> {
    const last = `${node.name}: ${requestText(request)}`;
    const signal = this.#deadline();
    try {
      return await send(node.port, request, signal);
    } catch (error) {
      const hangs = signal.aborted;
      await sleep(CRASH_MS, undefined, { signal: this.options.stopping });
      this.checkHealth(last);
      const seen = hangs ? `none within ${this.options.waitMs / 1_000} s` : (error as Error).message;
      const hint = hangs
        ? "The program hangs. Answer each request, and do not wait for a peer first."
        : "The connection ended without a whole answer. If a handler has failed, the node's log says why.";
      throw new Mistake({ last, expected: "an answer", seen, hint });
    }
  }

  checkHealth(last = "Meanwhile"): void {
    if (this.network.isFlooded) {
      const hint = "The nodes send requests round and round. What a node gets from a peer, it must not push on.";
      throw new Mistake({ last: "Between the nodes", expected: "a few requests", seen: "a flood", hint });
    }
    const ended = this.cluster.nodes.find(({ isStarted, exit }) => isStarted && exit !== undefined);
    if (ended === undefined) return;
    const hint = "The program has crashed, and its log says why. Neither a failed request to a peer nor bad input may end it.";
    throw new Mistake({ last, expected: "a running node", seen: `${ended.name} has ended with ${ended.exit}`, hint });
  }

  async #awaitStart(node: Program): Promise<void> {
    const { waitMs, stopping } = this.options;
    const startedMs = performance.now();
    const limitMs = START_FACTOR * waitMs;
    const fail = (seen: string, hint: string): Mistake => {
      const last = `${node.name} is started with --port, --peers, --pingfreq and --timeout`;
      return new Mistake({ last, expected: "an answer to GET /ping", seen, hint }, true);
    };
    let isAnnounced = false;
    while (!(await send(node.port, PING, this.#deadline()).then(Boolean, () => false))) {
      const tookMs = performance.now() - startedMs;
      if (node.exit !== undefined) {
        const hint =
          "The program ended before it answered, and its log says why. It must compile, accept all four flags, and keep running.";
        throw fail(`it has ended with ${node.exit}`, hint);
      }
      if (tookMs > limitMs) {
        const hint =
          "Listen on 127.0.0.1, at the port of --port=…, and answer GET /ping. If the program is still compiling, build it first.";
        throw fail(`none within ${limitMs / 1_000} s`, hint);
      }
      if (tookMs > waitMs && !isAnnounced) {
        isAnnounced = true;
        this.options.notify(`${node.name} is still starting: nothing answers at port ${node.port}. Waiting up to ${limitMs / 1_000} s.`);
        const printed = lastLinesOf(stripVTControlCharacters(node.output ?? "")).map((line) => `  ${printable(line)}`);
        this.options.notify(["Does it listen on the port of --port=…?", ...printed].join("\n"));
      }
      await sleep(POLL_MS, undefined, { signal: stopping });
    }
  }

  #deadline(): AbortSignal {
    return AbortSignal.any([this.options.stopping, AbortSignal.timeout(this.options.waitMs)]);
  }
}

function wantedOf(value: unknown): Wanted {
  return value === undefined ? { status: 404 } : { status: 200, json: { value } };
}

function fits(answer: Answer, { status, json }: Wanted): boolean {
  if (answer.status !== status) return false;
  if (json === "any") return jsonIn(answer) !== undefined;
  return json === undefined || isDeepStrictEqual(jsonIn(answer), json);
}

function wantedText({ status, json }: Wanted): string {
  if (json === undefined) return String(status);
  return `${status} ${json === "any" ? "with any JSON" : shortened(JSON.stringify(json))}`;
}

export function seenText(answer: Answer): string {
  return `${answerText(answer)}${jsonIn(answer) === undefined ? " (which is not JSON)" : ""}`;
}
