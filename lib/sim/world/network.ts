/**
 * The network between the machines: every message is a frame of bytes, and every frame, requests and replies alike, may be lost,
 * doubled, delayed, overtaken or cut off by what the plan has in force at that moment.
 *
 * It is also the place to check what leaves a node: nothing may that is not durable there, and nothing over the limit of a frame.
 */
import { decodeSiblings } from "../../core/data/codec.ts";
import { dotsOf } from "../../core/data/entry.ts";
import { decodeFrame, encodeFrame, FRAME_BYTES_MAX } from "../../core/wire/frame.ts";
import { rowOf, type Message } from "../../core/wire/message.ts";
import { WAIT_MS } from "../../core/wire/transport.ts";
import type { Disk } from "./disk.ts";
import { Onward } from "../checks/onward.ts";
import type { PlannedFault } from "../plan.ts";
import type { Prng } from "../prng.ts";
import type { Heard } from "../checks/reverse-poll.ts";
import type { World } from "./world.ts";

/** What stands at the end of a link: a machine. */
export interface Receiver {
  readonly disk: Disk;
  /** False when nobody listens there; then the sender may be told. */
  deliver(from: string, message: Message, reply: (message: Message) => void): boolean;
  /** False when nobody listens there. */
  visited(from: string, message: Message, answer: Heard): boolean;
  unreachable(to: string, why: string): void;
}

/** As long as any request may be on its way. */
const VISIT_TIMEOUT_MS = 15_000;

type LinkFault = Extract<PlannedFault, { readonly untilMs: number }>;
type FrameFault = Extract<PlannedFault, { readonly share: number }>;

interface Link {
  readonly from: string;
  readonly to: string;
  readonly prng: Prng;
  /** When the last frame arrives: frames keep their order unless they are reordered. */
  arrivalMs: number;
  /** When the latest of the reordered frames arrives. */
  strayMs: number;
}

export class Network {
  readonly #world: World;
  readonly #receivers = new Map<string, Receiver>();
  readonly #links = new Map<string, Link>();
  readonly #faults = new Set<LinkFault>();
  /** The last sketch of each sender and size. */
  readonly #sketches = new Map<string, Uint8Array>();
  readonly #onward: Onward | undefined;
  /** "from→to" where `from` cannot connect, for good. */
  readonly #shut: ReadonlySet<string>;

  constructor(world: World) {
    this.#world = world;
    this.#shut = new Set(
      world.plan.faults.flatMap((fault) => (fault.kind === "one-side" ? fault.links.map((link) => link.join("→")) : [])),
    );
    this.#onward = world.plan.seed % 2 === 0 ? new Onward(() => world.coverage.count("page-unasked")) : undefined;
  }

  attach(name: string, receiver: Receiver): void {
    this.#receivers.set(name, receiver);
  }

  begin(fault: LinkFault): void {
    this.#faults.add(fault);
  }

  end(fault: LinkFault): void {
    this.#faults.delete(fault);
  }

  heal(): void {
    this.#faults.clear();
  }

  /** Whether some nodes cannot connect to others. */
  get hasShutLinks(): boolean {
    return this.#shut.size > 0;
  }

  send(from: string, to: string, message: Message): void {
    if (!this.#isShut(from, to)) return this.#transmit(from, to, message, true);
    const { events, coverage } = this.#world;
    events.after(this.#linkOf(from, to).prng.skewed(1, 1_000), () => {
      coverage.count("one-side");
      this.#receivers.get(from)?.unreachable(to, "no connection");
    });
  }

  /** A request whose answer may take its time (node/visits.ts). */
  visit(from: string, to: string, message: Message, waits: boolean, heard: Heard): void {
    const { events, coverage } = this.#world;
    let isOver = false;
    const end: Heard = (said) => {
      if (!isOver) heard(said);
      isOver = true;
    };
    if (this.#isShut(from, to)) return events.after(1, () => end("failed"));
    events.after(VISIT_TIMEOUT_MS + (waits ? WAIT_MS : 0), () => end("failed"));
    const answer: Heard = (said) => {
      if (typeof said === "object") return this.#transmit(to, from, said, false, (told) => (coverage.count("told-visitor"), end(told)));
      if (this.#cutOf(to, from) === undefined) events.at(this.#arrivalOf(this.#linkOf(to, from)), () => end(said));
    };
    this.#transmit(from, to, message, false, (arrived) => {
      coverage.count("visited");
      if (this.#receivers.get(to)?.visited(from, arrived, answer) !== true) end("failed");
    });
  }

  #isShut(from: string, to: string): boolean {
    return this.#shut.has(`${from}→${to}`);
  }

  /** `arrive`: instead of the machine at the other end. */
  #transmit(from: string, to: string, message: Message, isRequest: boolean, arrive?: (message: Message) => void): void {
    const { events, coverage } = this.#world;
    // A request was checked when the node handed it over. It may have waited for a reverse poll since, which is only another delay.
    if (rowOf(message.kind).answer === undefined) this.checkDurable(from, message);
    this.#world.leaves.onSend(from, message);
    const onward = arrive === undefined ? this.#onward : undefined;
    const said = isRequest ? onward?.request(from, to, message) : onward?.reply(from, to, message);
    const frame = encodeFrame(this.#withStaleSketch(this.#linkOf(from, to), said ?? message));
    if (frame.length > FRAME_BYTES_MAX) this.#world.fail("frame-too-large", `${from} sends ${frame.length} bytes to ${to}`);
    const cut = this.#cutOf(from, to);
    if (cut !== undefined) return coverage.count(cut.shape);
    const link = this.#linkOf(from, to);
    if (this.#hits("loss", link)) return coverage.count("loss");
    const copies = this.#hits("duplicate", link) ? 2 : 1;
    if (copies === 2) coverage.count("duplicate");
    for (let copy = 0; copy < copies; copy++) {
      events.at(this.#arrivalOf(link), () => this.#arrive(link, frame, isRequest, arrive));
    }
  }

  /** As if the tables of the sender were wrong: a sketch that decodes, of another instant than the rest of its message. */
  #withStaleSketch(link: Link, message: Message): Message {
    if ((message.kind !== "repair-request" && message.kind !== "repair-answer") || message.sketch === undefined) return message;
    const name = `${link.from} ${message.sketch.length}`;
    const before = this.#sketches.get(name);
    this.#sketches.set(name, message.sketch);
    if (before === undefined || !this.#hits("stale-sketch", link)) return message;
    this.#world.coverage.count("stale-sketch");
    return { ...message, sketch: before };
  }

  #arrivalOf(link: Link): number {
    const { events, coverage, plan } = this.#world;
    let atMs = events.nowMs + link.prng.skewed(1, plan.settings.linkMs);
    if (this.#hits("delay", link)) {
      coverage.count("delay");
      atMs += link.prng.between(500, 8_000);
    }
    if (this.#hits("reorder", link)) {
      atMs += link.prng.skewed(1, 20_000);
      link.strayMs = Math.max(link.strayMs, atMs);
      return atMs;
    }
    link.arrivalMs = Math.max(link.arrivalMs, atMs);
    if (link.arrivalMs < link.strayMs) coverage.count("reorder");
    return link.arrivalMs;
  }

  #arrive({ from, to }: Link, frame: Uint8Array, isRequest: boolean, arrive?: (message: Message) => void): void {
    const decoded = decodeFrame(frame);
    if (!decoded.ok) return this.#world.fail("frame-unreadable", `${from} → ${to}: ${decoded.problem}`);
    const { message } = decoded;
    this.#world.say(() => `${from} → ${to} ${describe(message)}`);
    if (arrive !== undefined) return arrive(message);
    const heard = this.#receivers.get(to)?.deliver(from, message, (reply) => this.#transmit(to, from, reply, false));
    if (heard === true || !isRequest || this.#cutOf(to, from) !== undefined) return;
    // A machine that is off says nothing; one whose program is not running refuses the connection.
    if (!this.#linkOf(to, from).prng.chance(0.5)) return;
    this.#world.coverage.count("unreachable");
    this.#receivers.get(from)?.unreachable(to, "nobody listens there");
  }

  /** Fails the run if the message reveals a write that is not durable at its sender. */
  checkDurable(from: string, message: Message): void {
    if (message.kind !== "push" && message.kind !== "repair-answer" && message.kind !== "read-answer") return;
    const disk = this.#receivers.get(from)!.disk;
    const isBare = message.kind === "read-answer";
    const context = isBare ? undefined : message.kind === "push" ? message.context : message.context.gained;
    if (context !== undefined && !disk.knewAllUntilNow(context))
      this.#world.fail("sent-before-durable", `${from} sends a context that it does not hold durably`);
    for (const { key, record, gone } of isBare ? [message.entry] : message.entries) {
      const siblings = record.length === 0 ? [] : decodeSiblings(record);
      // What it says is gone it has to know even now: to say that of a dot which the disk has lost is to delete it at the peer.
      const dot = gone.find((other) => !disk.knows(other)) ?? dotsOf(siblings).find((other) => !disk.knewUntilNow(other));
      if (dot !== undefined) {
        this.#world.fail("sent-before-durable", `${from} sends ${this.#world.ledger.label(dot)} of ${key} before it is durable there`);
      }
    }
  }

  #cutOf(from: string, to: string): Extract<LinkFault, { readonly kind: "cut" }> | undefined {
    for (const fault of this.#faults) {
      if (fault.kind === "cut" && fault.links.some((link) => link[0] === from && link[1] === to)) return fault;
    }
    return undefined;
  }

  #hits(kind: FrameFault["kind"], link: Link): boolean {
    for (const fault of this.#faults) if (fault.kind === kind && link.prng.chance(fault.share)) return true;
    return false;
  }

  #linkOf(from: string, to: string): Link {
    const name = `${from}→${to}`;
    let link = this.#links.get(name);
    if (link === undefined) {
      link = { from, to, prng: this.#world.prng.fork(name), arrivalMs: 0, strayMs: 0 };
      this.#links.set(name, link);
    }
    return link;
  }
}

function describe(message: Message): string {
  switch (message.kind) {
    case "push":
      return `push of ${message.entries.map(({ key }) => key).join(" ")} (${message.exchange})`;
    case "push-ack":
      return `push-ack ${message.accepted ? "accepted" : "refused"} (${message.exchange})`;
    case "repair-request":
      return `repair-request${message.seen.isEmpty ? " for all" : ""} (${message.exchange})`;
    case "repair-answer": {
      const keys = message.entries.length > 6 ? `${message.entries.length} keys` : message.entries.map(({ key }) => key).join(" ");
      return `repair-answer with ${keys || "nothing"}${message.more ? " and more to come" : ""} (${message.exchange})`;
    }
    default:
      return `${message.kind} (${message.exchange})`;
  }
}
