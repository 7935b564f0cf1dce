/**
 * Streams several pages in reply to one repair request, which saves the peer a round trip per page.
 *
 * The next page is built while the previous one is in transit, but only after the socket has accepted it (backpressure). If the node is
 * busy or stopping, the response just ends. The peer then requests the rest and gets the error.
 */
import { runDeferred } from "../../../core/steps.ts";
import type { Message, RepairAnswer, RepairRequest } from "../../../core/wire/message.ts";
import { framePartSteps, pagePartSteps, PageSender } from "../../../core/wire/pages.ts";
import { HttpError } from "../../../net/http/errors.ts";

/** Passes a request to this node and returns its reply. Rejects with HttpError. */
export type FetchPage = (request: RepairRequest) => Promise<Message | undefined>;

interface Part {
  readonly bytes: Buffer;
  readonly isLast: boolean;
}

/** `first` is the first page. `ended` is called exactly once, however the stream ends. */
export function pagesOf(request: RepairRequest, first: RepairAnswer, fetchPage: FetchPage, ended: () => void): ReadableStream<Uint8Array> {
  const sender = new PageSender(request, first);
  const buildNext = async (): Promise<Part | undefined> => {
    const reply = await fetchPage(sender.nextRequest).catch(ignoreHttpError);
    if (reply?.kind !== "repair-answer") return undefined;
    const part = sender.partFor(reply);
    if ("last" in part) return { bytes: await runDeferred(framePartSteps(part.last), setImmediate), isLast: true };
    const steps = "page" in part ? pagePartSteps(part.page, first) : framePartSteps(part.frame, true);
    return { bytes: await runDeferred(steps, setImmediate), isLast: false };
  };
  let nextPart: Promise<Part | undefined> = runDeferred(framePartSteps(first), setImmediate).then((bytes) => ({ bytes, isLast: false }));
  let isOpen = true;
  const end = (): void => {
    if (isOpen) ended();
    isOpen = false;
  };
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const part = await nextPart.catch((error: unknown) => {
      end();
      throw error;
    });
    // The peer may have disconnected.
    if (!isOpen) return;
    if (part !== undefined) controller.enqueue(part.bytes);
    if (part === undefined || part.isLast) {
      end();
      return controller.close();
    }
    nextPart = buildNext();
    // Avoids an unhandled rejection if the stream is cancelled first.
    nextPart.catch(() => undefined);
  };
  return new ReadableStream<Uint8Array>({ pull, cancel: end }, { highWaterMark: 0 });
}

function ignoreHttpError(error: unknown): undefined {
  if (!(error instanceof HttpError)) throw error;
}
