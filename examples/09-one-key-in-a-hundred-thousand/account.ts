/**
 * Classifies the traffic between two nodes. Splits each byte stream into HTTP messages, and decodes the frame in each message.
 *
 * Counting starts when the nodes connect or last agreed. It ends when a ping and its reply carry the same summary. The total therefore
 * includes finding the difference, repairing it, and the final check.
 */
import { decodeFrame } from "../../lib/core/wire/frame.ts";
import { sameSummary, type Message, type Summary, type WireEntry } from "../../lib/core/wire/message.ts";

export interface Account {
  readonly messages: number;
  readonly bytes: number;
  /** The same bytes, by purpose. */
  readonly parts: Readonly<Record<Part, number>>;
}

export type Part = "headers" | "pings" | "questions" | "answers" | "entries";

const PART_OF: Readonly<Record<Message["kind"], Exclude<Part, "headers" | "entries">>> = {
  ping: "pings",
  bundle: "questions",
  "bundle-answer": "answers",
  pong: "pings",
  heartbeat: "pings",
  "heartbeat-ack": "pings",
  push: "questions",
  "push-ack": "answers",
  "repair-request": "questions",
  "repair-answer": "answers",
  "read-request": "questions",
  "read-answer": "answers",
  publish: "questions",
  "publish-ack": "answers",
};

/** Receives the bytes of one direction of a connection. */
export type Feed = (chunk: Buffer) => void;

export interface Accountant {
  /** Registers a connection, and returns the feeds for its requests and its responses. */
  readonly connection: () => { readonly requests: Feed; readonly answers: Feed };
}

interface HttpMessage {
  /** The size of the headers and of the chunk framing. */
  readonly overheadBytes: number;
  readonly body: Buffer;
}

export function createAccountant(onAgreement: (account: Account) => void): Accountant {
  let account = emptyAccount();
  let differed = false;

  const add = ({ overheadBytes, body }: HttpMessage): Message | undefined => {
    account.messages++;
    account.bytes += overheadBytes + body.length;
    account.parts.headers += overheadBytes;
    const decoded = decodeFrame(body);
    if (!decoded.ok) {
      // A long repair sends many pages in one response. Nearly all of those bytes are entries.
      account.parts.entries += body.length;
      return undefined;
    }
    const { message } = decoded;
    const entries = "entries" in message ? message.entries.reduce((sum, entry) => sum + entryBytes(entry), 0) : 0;
    account.parts.entries += entries;
    account.parts[PART_OF[message.kind]] += body.length - entries;
    return message;
  };
  const compare = (sent: Summary, received: Summary): void => {
    if (!sameSummary(sent, received)) differed = true;
    else {
      if (differed) onAgreement(account);
      account = emptyAccount();
      differed = false;
    }
  };

  return {
    connection() {
      // Responses arrive in request order. A request is counted with its response, so a pending request belongs to the next total.
      const open: HttpMessage[] = [];
      return {
        requests: messagesOf((request) => open.push(request)),
        answers: messagesOf((response) => {
          const request = open.shift();
          const sent = request === undefined ? undefined : add(request);
          const received = add(response);
          if (sent?.kind === "ping" && received?.kind === "pong") compare(sent.summary, received.summary);
        }),
      };
    },
  };
}

function emptyAccount() {
  return { messages: 0, bytes: 0, parts: { headers: 0, pings: 0, questions: 0, answers: 0, entries: 0 } };
}

function entryBytes({ key, record, gone }: WireEntry): number {
  return key.length + record.length + 12 * gone.length;
}

/** Splits a byte stream into HTTP messages. */
function messagesOf(onMessage: (message: HttpMessage) => void): Feed {
  let received: Buffer = Buffer.alloc(0);
  return (chunk) => {
    received = received.length === 0 ? chunk : Buffer.concat([received, chunk]);
    for (;;) {
      const from = received.indexOf("\r\n\r\n") + 4;
      const body = from < 4 ? undefined : bodyIn(received, from);
      if (body === undefined) return;
      onMessage({ overheadBytes: body.end - body.bytes.length, body: body.bytes });
      received = received.subarray(body.end);
    }
  };
}

/** Reads a body that has a Content-Length or uses chunked encoding. Returns undefined if the body is incomplete. */
function bodyIn(received: Buffer, from: number): { readonly bytes: Buffer; readonly end: number } | undefined {
  const head = received.toString("latin1", 0, from);
  if (!/\r\ntransfer-encoding: chunked/i.test(head)) {
    const end = from + Number(/\r\ncontent-length: (\d+)/i.exec(head)?.[1] ?? 0);
    return end > received.length ? undefined : { bytes: received.subarray(from, end), end };
  }
  const chunks: Buffer[] = [];
  for (let at = from; ;) {
    const begin = received.indexOf("\r\n", at) + 2;
    const end = begin + parseInt(received.toString("latin1", at, begin), 16);
    if (begin < 2 || end + 2 > received.length) return undefined;
    if (end === begin) return { bytes: Buffer.concat(chunks), end: end + 2 };
    chunks.push(received.subarray(begin, end));
    at = end + 2;
  }
}
