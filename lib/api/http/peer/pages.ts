/**
 * Answers a repair request with several pages, one after the other, so that the peer does not have to ask for each.
 *
 * The next page is made while the last one is on its way, and only when the socket has taken that. When there is no next page, because the
 * node is busy or stops, the answer just ends: the peer then asks for the rest, and is told why.
 */
import { inTurns } from "../../../core/wire/frame.ts";
import type { Message, RepairAnswer, RepairRequest } from "../../../core/wire/message.ts";
import { framePartSteps, pagePartSteps, PageSender } from "../../../core/wire/pages.ts";
import { HttpError } from "../exchange/answer.ts";

/** What this node answers. Rejects with HttpError. */
export type Ask = (request: RepairRequest) => Promise<Message | undefined>;

interface Part {
  readonly bytes: Buffer;
  readonly isLast: boolean;
}

/** `first`: the answer to the request, which others may follow. `ended` is called once, however it ends. */
export function pagesOf(request: RepairRequest, first: RepairAnswer, ask: Ask, ended: () => void): ReadableStream<Uint8Array> {
  const telling = new PageSender(request, first);
  const make = async (): Promise<Part | undefined> => {
    const answer = await ask(telling.nextRequest).catch(orNothing);
    if (answer?.kind !== "repair-answer") return undefined;
    const told = telling.partFor(answer);
    if ("last" in told) return { bytes: await inTurns(framePartSteps(told.last), setImmediate), isLast: true };
    const steps = "page" in told ? pagePartSteps(told.page) : framePartSteps(told.frame, true);
    return { bytes: await inTurns(steps, setImmediate), isLast: false };
  };
  let coming: Promise<Part | undefined> = inTurns(framePartSteps(first), setImmediate).then((bytes) => ({ bytes, isLast: false }));
  let isOpen = true;
  const end = (): void => {
    if (isOpen) ended();
    isOpen = false;
  };
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const part = await coming.catch((error: unknown) => {
      end();
      throw error;
    });
    // Whoever was to have it may have gone.
    if (!isOpen) return;
    if (part !== undefined) controller.enqueue(part.bytes);
    if (part === undefined || part.isLast) {
      end();
      return controller.close();
    }
    coming = make();
    // It may fail when nobody waits for it any more.
    coming.catch(() => undefined);
  };
  return new ReadableStream<Uint8Array>({ pull, cancel: end }, { highWaterMark: 0 });
}

function orNothing(error: unknown): undefined {
  if (!(error instanceof HttpError)) throw error;
}
