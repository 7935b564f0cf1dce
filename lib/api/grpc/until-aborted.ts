/** For calls that their clients keep open: when the node stops, they are told to go on elsewhere. */
import { Code, ConnectError } from "@connectrpc/connect";

/** What comes, until the signal is aborted. Then it throws. */
export async function* untilAborted<T>(items: AsyncIterable<T>, signal: AbortSignal): AsyncIterable<T> {
  let stop: () => void = () => undefined;
  const stopped = new Promise<undefined>((resolve) => (stop = () => resolve(undefined)));
  signal.addEventListener("abort", stop);
  const iterator = items[Symbol.asyncIterator]();
  try {
    while (!signal.aborted) {
      const next = await Promise.race([iterator.next(), stopped]);
      if (next === undefined) break;
      if (next.done === true) return;
      yield next.value;
    }
    throw new ConnectError("this node is stopping; ask another one", Code.Unavailable);
  } finally {
    signal.removeEventListener("abort", stop);
  }
}
