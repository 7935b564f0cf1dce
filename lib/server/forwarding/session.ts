/**
 * The forwarding node's side of a session with one holder. One long poll brings the results of all its tasks and the events of all its
 * watches, so a thousand blocked clients need one connection. A poll that fails ends the session, because notices may be lost with it.
 */
import { DeliveryError } from "../../net/transport/once.ts";
import type { KeyCall, Notice, ResultOf, SessionCall, WatchCall } from "./calls.ts";

export type CallPeer = <C extends SessionCall>(call: C) => Promise<ResultOf<C>>;

export interface TaskListener {
  onNotice(notice: Notice): void;
  /** The session has ended before the task. */
  onLost(error: DeliveryError): void;
}

export class Session {
  readonly #call: CallPeer;
  readonly #id: Promise<string>;
  readonly #tasks = new Map<number, TaskListener>();
  #nextTask = 0;
  #hasEnded = false;

  constructor(call: CallPeer) {
    this.#call = call;
    this.#id = call({ method: "open" });
    void this.#poll();
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Resolves once the task runs, with a function that cancels it. The listener may be called earlier. */
  async begin(call: KeyCall | WatchCall, listener: TaskListener): Promise<() => void> {
    const session = await this.#id.catch((error: unknown) => {
      throw error instanceof DeliveryError ? new DeliveryError(error.message, false) : error;
    });
    if (this.#hasEnded) throw new DeliveryError("the connection broke", false);
    const task = this.#nextTask++;
    // If the holder cannot be told, its polls fail too, which cancels all tasks.
    const cancel = (): void => {
      this.#call({ method: "cancel", session, task }).catch(() => undefined);
    };
    this.#tasks.set(task, listener);
    try {
      await this.#call({ method: "begin", session, task, call });
      return cancel;
    } catch (error) {
      this.#tasks.delete(task);
      if (error instanceof DeliveryError && error.mayHaveActed) cancel();
      throw error;
    }
  }

  /** Polls until a whole poll has passed without a task. */
  async #poll(): Promise<void> {
    try {
      const session = await this.#id;
      for (let wasIdle = false; !wasIdle || this.#tasks.size > 0;) {
        const notices = await this.#call({ method: "poll", session });
        wasIdle = notices.length === 0;
        for (const notice of notices) {
          const listener = this.#tasks.get(notice.task);
          if (notice.kind === "end") this.#tasks.delete(notice.task);
          listener?.onNotice(notice);
        }
      }
      this.#hasEnded = true;
    } catch (error) {
      this.#hasEnded = true;
      for (const listener of this.#tasks.values()) listener.onLost(new DeliveryError((error as Error).message, true, error));
    }
  }
}
