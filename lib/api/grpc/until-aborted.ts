/** Ends streaming calls during shutdown, with a status that sends the client to another node. */
import { Code, ConnectError } from "@connectrpc/connect";

/** Yields the items until the signal is aborted, then throws. */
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
    throw new ConnectError("this node is stopping; try another node", Code.Unavailable);
  } finally {
    signal.removeEventListener("abort", stop);
  }
}
