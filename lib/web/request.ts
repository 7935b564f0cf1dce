/**
 * Requests to a node, as plain values: what is sent, and what came of it.
 *
 * The same value is sent by `createAsker` and written down as a command by curl.ts, so that the command beside a button does what the button does. What fails
 * is no exception: the page shows it where it was asked for. A token is kept here, in the memory of this page, and is gone with it.
 */
export interface Ask {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** From the base of the node on, without a slash at the beginning: `v1/kv/hello?ttl=60`. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Blob;
}

export interface Reply {
  readonly ok: true;
  readonly status: number;
  readonly headers: Headers;
  readonly bytes: Uint8Array<ArrayBuffer>;
}

export interface Refused {
  readonly ok: false;
  /** `away`: nobody answers. `no-token`: the node wants to know who asks. `missing`: there is no such thing. `refused`: all else. */
  readonly code: "away" | "no-token" | "missing" | "refused";
  readonly status: number;
  /** A sentence for a person, mostly the node's own. */
  readonly message: string;
}

export interface Asker {
  /** As a person types it, without a slash at the end: http://localhost:8001. */
  readonly shownBase: string;
  readonly hasToken: boolean;
  logIn(token: string): void;
  ask(ask: Ask): Promise<Reply | Refused>;
  /** Events without an end, from the one after `lastId` on; their bytes as they come. */
  stream(path: string, signal: AbortSignal, lastId?: string): Promise<AsyncIterable<Uint8Array> | Refused>;
}

/** What a person waits for. A repair that takes longer is answered after 5 s. */
const ANSWER_MS_MAX = 12_000;

const SUCCESSES = [200, 201, 202, 204, 300];

/** `base`: the URL before all paths, with a slash at its end. */
export function createAsker(base: string, shownBase = base.replace(/\/$/, "")): Asker {
  let token: string | undefined;
  const send = async (ask: Ask, signal: AbortSignal): Promise<Response> => {
    const shown = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const { method, path, headers, body = null } = ask;
    return fetch(base + path, { method, headers: { ...headers, ...shown }, body, signal, credentials: "same-origin" });
  };
  return {
    shownBase,
    get hasToken() {
      return token !== undefined;
    },
    logIn: (given) => void (token = given),
    async ask(ask) {
      try {
        const response = await send(ask, AbortSignal.timeout(ANSWER_MS_MAX));
        const bytes = new Uint8Array(await response.arrayBuffer());
        const { status, headers } = response;
        return SUCCESSES.includes(status) ? { ok: true, status, headers, bytes } : refusedBy(status, bytes);
      } catch (error) {
        return unanswered(error);
      }
    },
    async stream(path, signal, lastId = "") {
      try {
        const headers = lastId === "" ? {} : { "last-event-id": lastId };
        const response = await send({ method: "GET", path, headers }, signal);
        if (response.status !== 200 || response.body === null) {
          return refusedBy(response.status, new Uint8Array(await response.arrayBuffer()));
        }
        return chunksOf(response.body);
      } catch (error) {
        return unanswered(error);
      }
    },
  };
}

export function textOf({ bytes }: Pick<Reply, "bytes">): string {
  return new TextDecoder().decode(bytes);
}

export function jsonOf(reply: Pick<Reply, "bytes">): unknown {
  return JSON.parse(textOf(reply));
}

/** Nodes say why in one of three forms. */
function refusedBy(status: number, bytes: Uint8Array): Refused {
  const code = status === 401 ? "no-token" : status === 404 ? "missing" : status === 502 ? "away" : "refused";
  let message = `the node answered with status ${status}`;
  try {
    const said = JSON.parse(new TextDecoder().decode(bytes)) as Record<string, unknown>;
    const sentence = said["detail"] ?? said["error"] ?? said["message"];
    const hint = said["hint"];
    if (typeof sentence === "string") message = typeof hint === "string" ? `${sentence}. ${hint}` : sentence;
  } catch {
    // Somebody on the way, who speaks HTML: the status says enough.
  }
  return { ok: false, code, status, message };
}

function unanswered(error: unknown): Refused {
  const isLate = error instanceof DOMException && error.name === "TimeoutError";
  const message = isLate ? `no answer within ${ANSWER_MS_MAX / 1_000} s` : "the node does not answer";
  return { ok: false, code: "away", status: 0, message };
}

/** Not every browser can go through a stream with `for await`. */
async function* chunksOf(body: ReadableStream<Uint8Array>): AsyncGenerator<Uint8Array> {
  const reader = body.getReader();
  try {
    for (let part = await reader.read(); !part.done; part = await reader.read()) yield part.value;
  } finally {
    reader.cancel().catch(() => undefined);
  }
}
