/**
 * The pipelined commands of one connection in a cluster with a primary. They run in batches, one batch at a time. A batch costs one call to
 * the primary and one wait for its second copy, and it stays in order when the role moves.
 */
import type { Source } from "../../../core/interface/remote.ts";
import { followMoves } from "../../../core/routing/spread.ts";
import type { Command, CommandContext } from "../command.ts";
import { CommandError, sizeOfReply, type Reply } from "../reply.ts";
import { runInOrder, type Piped, type Replies } from "./in-order.ts";
import { forwardPipeline } from "./send.ts";

interface Waiting extends Piped {
  readonly bytes: number;
  resolve(reply: Reply): void;
  reject(error: unknown): void;
}

const COMMANDS_MAX = 256;
const BYTES_MAX = 1024 * 1024;

export class Pipeline {
  /** Those of the running batch come first. */
  #waiting: Waiting[] = [];
  #isRunning = false;
  #bytes = 0;

  /** The size of the commands that have no reply yet. */
  get bytes(): number {
    return this.#bytes;
  }

  get isFull(): boolean {
    return this.#waiting.length >= COMMANDS_MAX || this.#bytes >= BYTES_MAX;
  }

  add(command: Command, args: readonly Buffer[]): Promise<Reply> {
    const bytes = sizeOfReply(args);
    this.#bytes += bytes;
    return new Promise((resolve, reject) => this.#waiting.push({ command, args, bytes, resolve, reject }));
  }

  /** Starts a batch unless one runs. Call it after adding commands, and again after their replies. */
  flush(store: CommandContext): void {
    if (!this.#isRunning && this.#waiting.length > 0) void this.#runBatch(store);
  }

  async #runBatch(store: CommandContext): Promise<void> {
    this.#isRunning = true;
    let batch: readonly Waiting[] = [];
    let done: readonly Waiting[];
    try {
      const replies = await followMoves(async () => {
        const sourceOf = ({ command, args }: Piped) => store.routed.pipelineTo(command, args);
        const source = sourceOf(this.#waiting[0]!);
        const end = source === undefined ? 1 : this.#waiting.findIndex((one, at) => at > 0 && sourceOf(one) !== source);
        batch = this.#waiting.slice(0, end < 0 ? undefined : end);
        return runAt(source, store, batch);
      });
      done = batch.filter((one, at) => settle(one, replies[at]));
    } catch (error) {
      done = batch;
      for (const one of batch) one.reject(error);
    }
    const finished = new Set(done);
    this.#waiting = this.#waiting.filter((one) => !finished.has(one));
    for (const { bytes } of done) this.#bytes -= bytes;
    this.#isRunning = false;
    // The connection flushes when it has sent a reply, and it cannot send any before the first.
    if (done[0] !== batch[0]) this.flush(store);
  }
}

async function runAt(source: Source | undefined, store: CommandContext, batch: readonly Piped[]): Promise<Replies> {
  const { sources, gate } = store.keyspace;
  if (source === undefined) return [await store.routed.run(store, batch[0]!.command, batch[0]!.args)];
  if (source !== sources.local) return forwardPipeline(source, store, batch);
  return gate.pass(batch.some(({ command }) => command.effect !== "read") ? store.client : "read", () => runInOrder(store, batch));
}

/** Returns false if the command has not run. */
function settle(waiting: Waiting, reply: Reply | undefined): boolean {
  if (reply instanceof CommandError) waiting.reject(reply);
  else if (reply !== undefined) waiting.resolve(reply);
  return reply !== undefined;
}
