/**
 * Answers that go on without being asked for (core/pages.ts), as nodes have them over HTTP: what crosses is still message by message, so that
 * each may be lost, but a request that says nothing new is the one that the answerer makes itself, and a page is what the asker makes of
 * its entries. Every second run has them, since signed answers are asked for page by page.
 */
import type { Message, RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import { PageReader, mayGoOn, PageSender } from "../../core/wire/pages.ts";

interface Open {
  readonly request: RepairRequest;
  /** Of the last request. */
  exchange: number;
  /** The answer to it: a request that arrives twice is answered twice, which does not happen over HTTP. */
  replied?: RepairAnswer | undefined;
  telling?: PageSender;
  hearing?: PageReader;
}

export class Onward {
  readonly #onPage: () => void;
  /** By asker and answerer. */
  readonly #open = new Map<string, Open>();

  /** `onPage`: one has come without a request. */
  constructor(onPage: () => void) {
    this.#onPage = onPage;
  }

  /** What reaches the answerer. */
  request(from: string, to: string, message: Message): Message {
    if (message.kind !== "repair-request" || message.bytesMax === 0) return message;
    const { exchange } = message;
    const open = this.#open.get(`${from} ${to}`);
    if (open?.telling === undefined || message.goesOnFrom !== open.exchange) {
      this.#open.set(`${from} ${to}`, { request: message, exchange });
      return message;
    }
    open.exchange = exchange;
    open.replied = undefined;
    return { ...open.telling.nextRequest, exchange };
  }

  /** What reaches the asker. */
  reply(from: string, to: string, message: Message): Message {
    const open = this.#open.get(`${to} ${from}`);
    if (message.kind !== "repair-answer" || open?.exchange !== message.exchange) return message;
    return (open.replied ??= this.#replyOf(open, message));
  }

  #replyOf(open: Open, answer: RepairAnswer): RepairAnswer {
    const { request, telling, hearing } = open;
    if (telling === undefined || hearing === undefined) {
      if (request.onePage !== true && mayGoOn(request, answer))
        Object.assign(open, { telling: new PageSender(request, answer), hearing: new PageReader(answer) });
      return answer;
    }
    const told = telling.partFor(answer);
    if ("page" in told) {
      this.#onPage();
      return hearing.answerOf(told.page, answer.exchange);
    }
    if ("frame" in told) return { ...told.frame, exchange: answer.exchange };
    delete open.telling;
    return { ...told.last, exchange: answer.exchange };
  }
}
