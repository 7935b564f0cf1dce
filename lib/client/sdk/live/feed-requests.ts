/** The requests of the feed (POST /v1/changes): one page for one watch, or one long poll that several watches share. */
import { ClientError } from "../error.ts";
import { parseJsonReply, type Reply } from "../node-request.ts";
import type { Nodes } from "../nodes.ts";
import { isBrowser } from "../runtime.ts";
import { onAbort, pause } from "../signals.ts";
import type { WireValue } from "../value.ts";
import { backoffMs } from "../watch.ts";

export interface Feed {
  readonly prefix: string;
  readonly since: string | undefined;
  readonly values: boolean;
}

export interface FeedEntry extends WireValue {
  readonly key: string;
  readonly token: string;
  readonly siblings?: number;
}

export interface FeedPage {
  readonly entries: readonly FeedEntry[];
  readonly deleted: readonly { readonly key: string; readonly token: string; readonly expired?: true }[];
  readonly checkpoint: string;
  readonly more: boolean;
  readonly unavailable?: string;
  readonly isolated?: true;
  /** The node that has answered. */
  readonly node: string;
}

/** As long as the pause between the heartbeats of a stream, so that proxies and the client's own timeout allow it. */
const WAIT_SECONDS = 5;

/** Watches with polls of their own. The tabs of a browser share its six connections. */
const OWN_POLLS_MAX = isBrowser() ? 0 : 4;

/** The limit of a node. */
const SHARED_FEEDS_MAX = 256;

/** The watches that one response has woken return within this time, unless their programs are slow. */
const GATHER_MS = 5;

/** Rejects with a ClientError. */
export async function readPage(nodes: Nodes, feed: Feed, waits: boolean, signal: AbortSignal): Promise<FeedPage> {
  const read = async (since: string | undefined): Promise<FeedPage> => {
    const reply = await post(nodes, { ...feed, since }, waits, signal);
    return completed(parseJsonReply(reply, nodes.codec) as FeedPage, feed, reply.node);
  };
  const short = headOf(feed);
  if (!waits || short === feed.since) return read(feed.since);
  return read(short).catch((error: unknown) => {
    // The node does not know the bases.
    if (error instanceof ClientError && error.code === "invalid") return read(feed.since);
    throw error;
  });
}

function post(nodes: Nodes, body: object, waits: boolean, signal: AbortSignal): Promise<Reply> {
  const wait = waits ? WAIT_SECONDS : 0;
  const content = { headers: { "content-type": "application/json" }, body: JSON.stringify({ ...body, wait }) };
  const request = {
    method: "POST",
    path: "/v1/changes",
    ...content,
    onlyReads: true,
    waitsMs: wait * 1000,
    signal,
    accepted: [200],
  } as const;
  return nodes.request({ kind: "read", request });
}

/** What follows the first dot of a checkpoint rarely changes, and may be large. A live reader leaves it out, and so does the response. */
function headOf({ since }: Feed): string | undefined {
  return since?.split(".", 1)[0];
}

function completed(page: FeedPage, { since = "" }: Feed, node: string): FeedPage {
  const [head = "", ...sent] = page.checkpoint.split(".");
  const idOf = (base: string): string => base.slice(0, base.indexOf("~"));
  const sentIds = new Set(sent.map(idOf));
  const kept = since
    .split(".")
    .slice(1)
    .filter((base) => head.includes(idOf(base)) && !sentIds.has(idOf(base)));
  return { ...page, node, checkpoint: [page.checkpoint, ...kept].join(".") };
}

/** The polls of one database's watches. */
export class Polls {
  readonly #nodes: Nodes;
  #own = 0;
  readonly #shared: SharedPoll[] = [];

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  /** Undefined if the watch may poll by itself. It is counted until `closed` aborts. */
  join(closed: AbortSignal): SharedPoll | undefined {
    if (closed.aborted) return undefined;
    if (this.#own < OWN_POLLS_MAX) {
      this.#own++;
      onAbort(closed, () => this.#own--);
      return undefined;
    }
    if (this.#shared.every(({ members }) => members >= SHARED_FEEDS_MAX)) this.#shared.push(new SharedPoll(this.#nodes));
    const poll = this.#shared.find(({ members }) => members < SHARED_FEEDS_MAX)!;
    poll.members++;
    onAbort(closed, () => poll.members--);
    return poll;
  }
}

interface Waiter {
  readonly feed: Feed;
  readonly resolve: (page: FeedPage | undefined) => void;
}

/** One request for all watches that wait. When another watch begins to wait, the request is sent anew. */
export class SharedPoll {
  members = 0;
  readonly #nodes: Nodes;
  readonly #waiting = new Set<Waiter>();
  #request = new AbortController();
  #isGathering = false;
  #failures = 0;

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  /** Resolves with undefined if the watch must ask by itself, and so learn what is wrong. */
  next(feed: Feed, signal: AbortSignal): Promise<FeedPage | undefined> {
    return new Promise((settle) => {
      const resolve: Waiter["resolve"] = (page) => {
        stopListening();
        this.#waiting.delete(waiter);
        if (this.#waiting.size === 0) this.#request.abort();
        settle(page);
      };
      const waiter = { feed, resolve };
      const stopListening = onAbort(signal, () => resolve(undefined));
      this.#waiting.add(waiter);
      if (signal.aborted) return resolve(undefined);
      if (!this.#isGathering) void new Promise((gathered) => setTimeout(gathered, GATHER_MS)).then(() => this.#send());
      this.#isGathering = true;
    });
  }

  async #send(): Promise<void> {
    this.#isGathering = false;
    this.#request.abort();
    const { signal } = (this.#request = new AbortController());
    const waiters = [...this.#waiting];
    if (waiters.length === 0) return;
    try {
      const reply = await post(this.#nodes, { feeds: waiters.map(({ feed }) => ({ ...feed, since: headOf(feed) })) }, true, signal);
      const { pages } = parseJsonReply(reply, this.#nodes.codec) as { readonly pages: readonly (FeedPage | null)[] };
      this.#failures = 0;
      for (const [at, { feed, resolve }] of waiters.entries()) resolve(pages[at] ? completed(pages[at], feed, reply.node) : undefined);
    } catch {
      // The watches may succeed alone, as when the node has too many that wait.
      await pause(backoffMs(this.#failures), signal).catch(() => undefined);
      if (signal.aborted) return;
      this.#failures++;
      for (const { resolve } of waiters) resolve(undefined);
    }
  }
}
