/** Receives the requests of other nodes: checks them, passes their calls to the holder, and keeps their sessions. */
import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { CommandError, NULL_ARRAY } from "../../api/commands/reply.ts";
import { decodeForwardedReply } from "../../api/commands/routing/forwarded.ts";
import type { StartupGate } from "../../api/http/app.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Requester } from "../../core/interface/requester.ts";
import type { Log } from "../../core/ports.ts";
import { isWrite, sentError, WRONG_NODE } from "./calls.ts";
import type { Call, ClientAddress, KeyCall, CallOutcome, Request, WatchCall } from "./calls.ts";
import { decode, encode } from "./codec.ts";
import type { Holder } from "./holder.ts";
import { Mailbox } from "./mailbox.ts";

export interface InboxDeps {
  readonly holder: Holder;
  readonly id: () => string;
  readonly clientAddress: ClientAddress;
  readonly gate: Pick<StartupGate, "isOpen">;
  /** Whether the storage has failed. Another holder can still accept writes. */
  readonly hasFailed: () => boolean;
  readonly log: Log;
}

/** Each peer has one session. Those that it has given up expire within seconds. */
const SESSIONS_MAX = 1_024;

/** Other nodes ask again within this time while they still take this node for the primary. */
const QUIET_MS = 200;
const FINISH_MS_MAX = 5_000;
const HAND_BACK_MS_MAX = 1_000;

const STOPPING = "it is stopping";

export class Inbox {
  readonly #deps: InboxDeps;
  readonly #sessions = new Map<string, Mailbox>();
  #schemas: { checkRequest(message: unknown): Request } | undefined;
  #isStopping = false;
  #calledMs = -Infinity;

  constructor(deps: InboxDeps) {
    this.#deps = deps;
  }

  /** The sender's signal aborts if its connection closes. Rejects with `malformed`, having done nothing. */
  async answer(body: Uint8Array, sender: Requester): Promise<Uint8Array> {
    // The schema library is loaded on demand, because it would slow the start of every node.
    const { to, calls } = (this.#schemas ??= await import("./schemas.ts")).checkRequest(decode(body));
    const run = async (call: Call): Promise<unknown> => {
      if (to !== this.#deps.id()) throw refusal(WRONG_NODE);
      if (call.method !== "poll") this.#calledMs = performance.now();
      return this.#run(call, sender);
    };
    return encode(await Promise.all(calls.map((call) => this.#outcomeOf(call, run(call)))));
  }

  /**
   * After a handover: waits until the other nodes have fetched the results of their tasks and call no more. A request that met the closing
   * port would have an unknown outcome.
   */
  async finish(): Promise<void> {
    const startedMs = performance.now();
    const isDone = (): boolean => performance.now() - Math.max(this.#calledMs, startedMs) > QUIET_MS && !this.#hasTasks;
    if (this.#calledMs === -Infinity) return;
    while (!isDone() && performance.now() - startedMs < FINISH_MS_MAX) await pause(QUIET_MS / 10);
  }

  /** Whether another node has a task here, or a result that it has not fetched. */
  get #hasTasks(): boolean {
    return [...this.#sessions.values()].some(({ isEmpty }) => !isEmpty);
  }

  /**
   * Stops while the port is still open and writes still run, or a job that has just been popped for another node could neither get there
   * nor be put back. Undefined if there is nothing to wait for.
   */
  handBack(): Promise<void> | undefined {
    this.stop();
    return this.#hasTasks ? this.#untilNoTasks() : undefined;
  }

  async #untilNoTasks(): Promise<void> {
    const untilMs = performance.now() + HAND_BACK_MS_MAX;
    while (this.#hasTasks && performance.now() < untilMs) await pause(QUIET_MS / 10);
  }

  /** Refuses new calls, and ends watches and blocking commands so that they go on at another holder. */
  stop(): void {
    this.#isStopping = true;
    for (const mailbox of this.#sessions.values()) {
      mailbox.cancelAll();
      if (mailbox.isEmpty) mailbox.wake();
    }
  }

  #run(call: Call, sender: Requester): unknown {
    if (call.method === "address") return this.#deps.clientAddress;
    if (call.method === "cancel") return this.#sessions.get(call.session)?.tasks.get(call.task)?.();
    if (call.method === "poll") {
      const mailbox = this.#mailboxOf(call.session);
      if (this.#isStopping && mailbox.isEmpty) throw refusal(STOPPING);
      const notices = mailbox.poll(sender.signal!);
      this.#deps.holder.onPoll();
      return notices;
    }
    if (this.#isStopping) throw refusal(STOPPING);
    if (!this.#deps.gate.isOpen) throw refusal("it is starting");
    if (isWrite(call) && this.#deps.hasFailed()) throw refusal("its storage has failed");
    if (call.method === "open") return this.#open();
    if (call.method !== "begin") return this.#deps.holder.run(call, { ...sender, signal: undefined });
    const mailbox = this.#mailboxOf(call.session);
    if (call.call.method === "watch") return this.#watch(mailbox, call.task, call.call);
    void this.#begin(mailbox, call.task, call.call, sender);
    return undefined;
  }

  #open(): string {
    if (this.#sessions.size >= SESSIONS_MAX) throw refusal("it has too many sessions");
    const id = randomUUID();
    this.#sessions.set(id, new Mailbox(() => this.#sessions.delete(id)));
    return id;
  }

  #mailboxOf(session: string): Mailbox {
    const mailbox = this.#sessions.get(session);
    if (mailbox === undefined) throw refusal("it has ended the session");
    return mailbox;
  }

  async #begin(mailbox: Mailbox, task: number, call: KeyCall, sender: Requester): Promise<void> {
    const cancel = new AbortController();
    mailbox.tasks.set(task, () => cancel.abort());
    const work = this.#deps.holder.run(call, { ...sender, signal: cancel.signal, isAway: mailbox.isAway }).then((result) => {
      if (this.#isStopping && call.method === "commands" && call.mayBlock && wasUnblocked(result as Uint8Array)) throw refusal(STOPPING);
      return result;
    });
    mailbox.add({ task, kind: "end", outcome: await this.#outcomeOf(call, work) });
    mailbox.tasks.delete(task);
  }

  #watch(mailbox: Mailbox, task: number, call: WatchCall): void {
    const end = (): void => {
      stop();
      mailbox.tasks.delete(task);
      mailbox.add({ task, kind: "end", outcome: {} });
    };
    const stop = this.#deps.holder.watch(call, {
      onEvent: (partition, event) => (mailbox.isFull ? end() : mailbox.add({ task, kind: "event", partition, event })),
      onMoved: (partitions) => mailbox.add({ task, kind: "moved", partitions }),
    });
    mailbox.tasks.set(task, end);
  }

  async #outcomeOf(call: Call, work: Promise<unknown>): Promise<CallOutcome> {
    try {
      return { result: await work };
    } catch (error) {
      if (error instanceof ConcordError) return { error: sentError(error) };
      this.#deps.log.write("error", `unexpected error in a forwarded request: ${(error as Error).stack ?? String(error)}`);
      const message = "internal error on the node that holds the key; see its log";
      return { error: sentError(new ConcordError(isWrite(call) ? "unknown-outcome" : "peer-failed", message)) };
    }
  }
}

function refusal(why: string): ConcordError {
  return new ConcordError("elsewhere", why);
}

/** Whether a blocking command has ended without taking anything. */
function wasUnblocked(encoded: Uint8Array): boolean {
  const reply = decodeForwardedReply(encoded);
  return reply === NULL_ARRAY || (reply instanceof CommandError && reply.message.startsWith("UNBLOCKED"));
}
