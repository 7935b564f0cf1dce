/** Ends streaming calls during shutdown, with a status that sends the client to another node. */
import { Code, ConnectError } from "@connectrpc/connect";

/** Yields the items until the signal is aborted, then throws. */
export async function* untilAborted<T>(items: AsyncIterable<T>, signal: AbortSignal): AsyncIterable<T> {
  let endWait = (): void => undefined;
  const stop = (): void => endWait();
  signal.addEventListener("abort", stop);
  const iterator = items[Symbol.asyncIterator]();
  try {
    while (!signal.aborted) {
      // A race with one promise for the whole stream would keep every item until the stream ends.
      const stopped = new Promise<undefined>((resolve) => (endWait = () => resolve(undefined)));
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
