/** Aborts a command on Ctrl-C, SIGTERM or a closed terminal, and lets it clean up its partial work before it exits. */
import { EXIT, Failure } from "./exit.ts";
import { listenForStop } from "./signals.ts";

/** `outcome` describes the state after an interruption, for the error message. */
export async function untilInterrupted<T>(outcome: string, work: (stopping: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const stopped = new Failure(EXIT.interrupted, `stopped; ${outcome}`);
  const stop = listenForStop(() => undefined);
  void stop.requested.then(() => controller.abort(stopped));
  try {
    return await work(controller.signal);
  } catch (error) {
    throw controller.signal.aborted ? stopped : error;
  } finally {
    stop.dispose();
  }
}
