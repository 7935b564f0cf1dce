/**
 * Simulates streamed repair responses (lib/core/wire/pages.ts), which nodes use over HTTP.
 *
 * Pages still cross the network as separate messages, so each can be lost. But a follow-up request is replaced by the one that the
 * responder derives itself, and each page passes through the streaming encoder and decoder. Only every second seed streams, because signed
 * responses are requested page by page.
 */
import type { Message, RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import { PageReader, canStream, PageSender } from "../../core/wire/pages.ts";

interface OpenStream {
  readonly request: RepairRequest;
  /** The exchange number of the last request. */
  exchange: number;
  /** The cached response to that request. The simulated network can duplicate a request, which HTTP does not. */
  replied?: RepairAnswer | undefined;
  sender?: PageSender;
  reader?: PageReader;
}

export class StreamedRepairs {
  readonly #onPage: () => void;
  /** Keyed by initiator and responder. */
  readonly #open = new Map<string, OpenStream>();

  /** `onPage` is called for each streamed page. */
  constructor(onPage: () => void) {
    this.#onPage = onPage;
  }

  /** Returns the request as the responder receives it. */
  request(from: string, to: string, message: Message): Message {
    if (message.kind !== "repair-request" || message.bytesMax === 0) return message;
    const { exchange } = message;
    const open = this.#open.get(`${from} ${to}`);
    if (open?.sender === undefined || message.continuesFrom !== open.exchange) {
      this.#open.set(`${from} ${to}`, { request: message, exchange });
      return message;
    }
    open.exchange = exchange;
    open.replied = undefined;
    return { ...open.sender.nextRequest, exchange };
  }

  /** Returns the response as the initiator receives it. */
  reply(from: string, to: string, message: Message): Message {
    const open = this.#open.get(`${to} ${from}`);
    if (message.kind !== "repair-answer" || open?.exchange !== message.exchange) return message;
    return (open.replied ??= this.#replyOf(open, message));
  }

  #replyOf(open: OpenStream, answer: RepairAnswer): RepairAnswer {
    const { request, sender, reader } = open;
    if (sender === undefined || reader === undefined) {
      if (request.onePage !== true && canStream(request, answer))
        Object.assign(open, { sender: new PageSender(request, answer), reader: new PageReader(answer) });
      return answer;
    }
    const part = sender.partFor(answer);
    if ("page" in part) {
      this.#onPage();
      return reader.answerOf(part.page, answer.exchange);
    }
    if ("frame" in part) return { ...part.frame, exchange: answer.exchange };
    delete open.sender;
    return { ...part.last, exchange: answer.exchange };
  }
}
