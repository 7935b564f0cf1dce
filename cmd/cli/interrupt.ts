/** For commands that leave nothing half done: Ctrl-C, SIGTERM and a terminal that closes end them, and what they have begun is taken away first. */
import { EXIT, Failure } from "./exit.ts";
import { listenForStop } from "./signals.ts";

/** `whatIs`: how things are then, for the message. */
export async function untilInterrupted<T>(whatIs: string, work: (stopping: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const stopped = new Failure(EXIT.impatient, `stopped; ${whatIs}`);
  const stop = listenForStop(() => undefined);
  void stop.asked.then(() => controller.abort(stopped));
  try {
    return await work(controller.signal);
  } catch (error) {
    throw controller.signal.aborted ? stopped : error;
  } finally {
    stop.dispose();
  }
}
