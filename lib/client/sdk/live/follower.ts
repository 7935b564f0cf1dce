/**
 * Reports the present keys with a prefix, and then their changes. A mirror is built on this, and so is a watch with `initial` whose
 * nodes have no feed.
 *
 * The watch opens first, and then the keys are listed on the watched node. So the watch reports every change that the listing could miss,
 * and a key that it has reported is skipped in the listing. Both run at once, because only a watch that is read leaves a failed node.
 */
import { ClientError } from "../error.ts";
import { listKeys } from "../list.ts";
import { statusOf, type Nodes } from "../nodes.ts";
import { onAbort, pause } from "../signals.ts";
import type { Calls, Change, KeyEvent, LiveWatch, LiveWatchOptions, WatchState } from "../types.ts";
import { backoffMs, isFinal, type OpenWatch } from "../watch.ts";
import type { WatchCall } from "./shared-watch.ts";

export interface FollowerDeps extends Pick<Calls<Record<string, unknown>>, "read"> {
  readonly nodes: Nodes;
  readonly watch: WatchCall;
}

/** The listing or the watch that has made the call waits for its promise. */
type Report = (event: KeyEvent<unknown>, isListed?: boolean) => void | Promise<void>;

/** How many further requests for one page are sent together, in turn. A balancer that counts connections spreads only those that overlap. */
const BURSTS = [1, 1, 1, 4, 12];

/** After this many rounds of bursts, a first load fails. With ten nodes behind a random balancer, that is one page in 20,000. */
const FIRST_LOAD_ROUNDS = 5;

/** A later load goes on, with long pauses: a listing is costly, and the balancer may never lead to the watched node. */
const ROUND_BACKOFFS = 10;

export class KeyFollower {
  readonly watch: OpenWatch;
  /** Aborts with the failure, with the caller's reason, or at `close`. */
  readonly closed: AbortSignal;
  state: WatchState = "connecting";
  failure: unknown;
  readonly #deps: FollowerDeps;
  readonly #options: LiveWatchOptions;
  readonly #report: Report;
  readonly #closing = new AbortController();
  /** The keys that the watch has reported since the current load began. Undefined between loads. */
  #changed: Set<string> | undefined;
  #hasLoaded = false;
  #hasReportedKeys = false;

  constructor(deps: FollowerDeps, options: LiveWatchOptions, report: Report) {
    const { prefix = "", signal } = options;
    this.#deps = deps;
    this.#options = options;
    this.#report = report;
    this.closed = this.#closing.signal;
    const abort = (): void => this.#closing.abort(signal?.reason);
    onAbort(this.closed, onAbort(signal, abort));
    onAbort(this.closed, () => this.#updateState());
    if (signal?.aborted === true) abort();
    this.watch = deps.watch({ prefix, signal: this.closed, retryDenied: true, onState: () => this.#updateState() });
    this.watch.opened.then(() => this.#load()).catch(this.#fail);
    this.#follow().then(this.close, this.#fail);
  }

  readonly close = (): void => this.#closing.abort();

  readonly #fail = (error: unknown): void => {
    if (!this.closed.aborted) this.failure = error;
    this.#closing.abort(error);
  };

  #updateState(): void {
    const before = this.state;
    if (this.closed.aborted) this.state = "closed";
    else if (this.#hasLoaded) this.state = this.#changed === undefined ? this.watch.state : "reconnecting";
    if (this.state !== before) this.#options.onState?.(this.state);
  }

  async #follow(): Promise<void> {
    for await (const change of this.watch) {
      const event = change.kind === "reset" ? FAILED : await this.#withValue(change).catch(this.#catchTransient);
      if (event === FAILED) await this.#reset();
      else {
        this.#changed?.add(event.key);
        this.#hasReportedKeys = true;
        await this.#report(event);
      }
    }
  }

  /** Fetches a value that was too large for its event. */
  async #withValue(change: Exclude<Change<unknown>, { readonly kind: "reset" }>): Promise<typeof change> {
    if (change.kind !== "put" || change.value !== undefined) return change;
    const { key, token } = change;
    const found = await this.#deps.read(key, { token, signal: this.closed });
    if (found === undefined) return { kind: "delete", key, token };
    const { value, type, contentType, siblings } = found;
    return { kind: "put", key, value, type, contentType, siblings, token: found.token };
  }

  #reset(): void | Promise<void> {
    const reported = this.#report({ kind: "reset" });
    this.#load().catch(this.#fail);
    return reported;
  }

  /** Ends when the keys are reported, or a newer load has superseded this one. */
  async #load(): Promise<void> {
    const changed = (this.#changed = new Set());
    const load: Load = { changed, isCurrent: () => this.#changed === changed, isFirst: !this.#hasLoaded };
    this.#updateState();
    let failures = 0;
    while (load.isCurrent() && (await this.#list(load).catch(this.#catchTransient)) === FAILED)
      await pause(backoffMs(failures++), this.closed);
    if (!load.isCurrent()) return;
    this.#hasLoaded = true;
    this.#changed = undefined;
    this.#updateState();
    await this.#report({ kind: "caught-up" });
  }

  async #list(load: Load): Promise<typeof FAILED | undefined> {
    const { node, run } = this.watch;
    const nodes = node === undefined ? this.#deps.nodes : this.#deps.nodes.at(node);
    if (this.#hasLoaded && this.#hasReportedKeys && (await mayLackKeys(nodes, this.closed))) return FAILED;
    const entries = listKeys(run === undefined ? nodes : atRun(nodes, run, load, this.closed), {
      prefix: this.#options.prefix ?? "",
      signal: this.closed,
    });
    for await (const { key, value, type, contentType, siblings, token = "" } of entries) {
      if (!load.isCurrent()) break;
      this.#hasReportedKeys = true;
      if (!load.changed.has(key)) await this.#report({ kind: "put", key, value, type, contentType, siblings, token }, true);
    }
    return undefined;
  }

  /** Maps a transient error to FAILED and rethrows a permanent one. An access token that has worked once may work again. */
  readonly #catchTransient = (error: unknown): typeof FAILED => {
    if (isFinal(error, this.#hasLoaded)) throw error;
    return FAILED;
  };
}

const FAILED = Symbol("failed");

interface Load {
  readonly changed: ReadonlySet<string>;
  /** False once a newer load has superseded this one. */
  isCurrent(): boolean;
  readonly isFirst: boolean;
}

/** A node that has started empty and has not heard from a peer serves what it has. The keys reported before are better than that. */
async function mayLackKeys(nodes: Nodes, signal: AbortSignal): Promise<boolean> {
  try {
    return (await statusOf(nodes, signal)).firstCopy !== undefined;
  } catch (error) {
    // A proxy may pass on only /v1.
    if (error instanceof ClientError && error.status !== undefined && error.status < 500) return false;
    throw error;
  }
}

/** Asks a load balancer again until the watched node answers. Another node's page may lack a change that the watch will never report. */
function atRun(nodes: Nodes, run: string, load: Load, signal: AbortSignal): Nodes {
  const request: Nodes["request"] = async (attempt) => {
    // A balancer of connections chooses again only for a new one.
    const again = { ...attempt, request: { ...attempt.request, headers: { connection: "close" } } };
    const isWatched = ({ headers }: typeof reply): boolean => headers.get("concord-run") === run;
    let reply = await nodes.request(attempt);
    for (let round = 0; !load.isFirst || round < FIRST_LOAD_ROUNDS; round++) {
      for (const size of BURSTS) {
        if (!load.isCurrent()) return reply;
        if (isWatched(reply)) break;
        const replies = await Promise.all(Array.from({ length: size }, () => nodes.request(again)));
        reply = replies.find(isWatched) ?? reply;
      }
      if (isWatched(reply)) return reply;
      if (!load.isFirst) await pause(backoffMs(round) * ROUND_BACKOFFS, signal);
    }
    const problem = `${reply.node} keeps sending the watch and the listing to different nodes, so keys could be outdated`;
    throw new ClientError("invalid", `${problem}; make the load balancer keep each client on one node`, { node: reply.node });
  };
  return { ...nodes, request };
}

/** Holds at most one event of the listing and one of the watch, so a slow reader slows both down. */
export function watchWithInitial(deps: FollowerDeps, options: LiveWatchOptions): LiveWatch<unknown, string, KeyEvent<unknown>> {
  const unread: { readonly event: KeyEvent<unknown>; readonly onRead: () => void }[] = [];
  let wake = (): void => undefined;
  const follower = new KeyFollower(deps, options, (event) => {
    wake();
    return new Promise((onRead) => unread.push({ event, onRead }));
  });
  onAbort(follower.closed, () => wake());
  return {
    opened: follower.watch.opened,
    close: follower.close,
    get state() {
      return follower.state;
    },
    get node() {
      return follower.watch.node;
    },
    async *[Symbol.asyncIterator]() {
      try {
        while (!follower.closed.aborted) {
          const next = unread.shift();
          next?.onRead();
          if (next === undefined) await new Promise<void>((resolve) => (wake = resolve));
          else yield next.event;
        }
        options.signal?.throwIfAborted();
        if (follower.failure !== undefined) throw follower.failure as Error;
      } finally {
        follower.close();
      }
    },
  };
}
