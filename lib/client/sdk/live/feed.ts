/** A watch with `initial`: it asks for one page of changes after the other, at any node, and reports each page's checkpoint after its events. */
import { ClientError } from "../error.ts";
import { reachableShare, type Nodes } from "../nodes.ts";
import { onAbort, pause } from "../signals.ts";
import type { InitialWatchOptions, KeyEvent, LiveWatch, WatchState } from "../types.ts";
import { typeOf } from "../value.ts";
import { backoffMs, createMover, findBetterConnected, isFinal } from "../watch.ts";
import { readPage, type FeedEntry, type FeedPage, type Polls, type SharedPoll } from "./feed-requests.ts";
import { watchWithInitial, type FollowerDeps } from "./follower.ts";

type Event = KeyEvent<unknown>;

/** While keys are listed again, the earlier checkpoint no longer describes the reader. This one leads to another reset. */
const RESET = "reset";

/** If the nodes lack writes of the checkpoint for this long, those are taken as lost, as after a restore. A reset is always safe. */
const BEHIND_MS_MAX = 10_000;

/** The shortest time between two requests of a reader that has caught up. */
const PACE_MS = 10;

/** Without changes, a checkpoint is still reported this often, because it ages with the deletions of other keys. */
const IDLE_CHECKPOINT_MS = 60_000;

const LOOK_AROUND_EVERY_MS = 4_000;

/** A node has answered, and will probably serve soon. */
const PASSING: ReadonlySet<string> = new Set(["behind", "unavailable", "damaged"]);

export class FeedWatch implements LiveWatch<unknown, string, Event> {
  readonly opened: Promise<void>;
  readonly #deps: FollowerDeps;
  readonly #options: InitialWatchOptions;
  readonly #closing = new AbortController();
  readonly #shared: SharedPoll | undefined;
  readonly #moveOn: (from: string) => boolean;
  readonly #first: Promise<FeedPage | "reset" | "unsupported">;
  /** Set if the nodes have no feed. */
  #fallback: LiveWatch<unknown, string, Event> | undefined;
  /** A better connected node, which is the only one that is asked until it has served a page. */
  #target: Nodes | undefined;
  #state: WatchState = "connecting";
  #node: string | undefined;
  #isOpen = false;
  /** It has closed the watch, and is still thrown to the reader. */
  #openError: unknown;
  #hasCaughtUp = false;
  #lookedAroundMs = -Infinity;

  constructor(deps: FollowerDeps & { readonly polls: Polls }, options: InitialWatchOptions) {
    const { signal, since } = options;
    if (since !== undefined && typeof since !== "string")
      throw new ClientError("invalid", "since must be the string of a checkpoint event");
    this.#deps = deps;
    this.#options = options;
    this.#moveOn = createMover(deps.nodes);
    const closed = this.#closing.signal;
    for (const outer of [signal, deps.nodes.closeSignal]) {
      onAbort(
        closed,
        onAbort(outer, () => this.#closing.abort(outer?.reason)),
      );
      if (outer?.aborted === true) this.#closing.abort(outer.reason);
    }
    if (closed.aborted) this.#state = "closed";
    onAbort(closed, () => this.#setState("closed"));
    this.#shared = deps.polls.join(closed);
    this.#first = this.#open();
    this.opened = this.#first.then(() => this.#fallback?.opened);
    this.opened.catch(() => undefined);
  }

  get state(): WatchState {
    return this.#state;
  }

  get node(): string | undefined {
    return this.#fallback?.node ?? this.#node;
  }

  readonly close = (): void => this.#closing.abort();

  async *[Symbol.asyncIterator](): AsyncGenerator<Event> {
    let failure: { readonly error: unknown } | undefined;
    try {
      for await (const event of this.#events()) {
        if (this.#closing.signal.aborted) break;
        yield event;
      }
    } catch (error) {
      if (!this.#closing.signal.aborted || error === this.#openError) failure = { error };
    } finally {
      this.close();
    }
    this.#options.signal?.throwIfAborted();
    if (failure !== undefined) throw failure.error;
  }

  async #open(): Promise<FeedPage | "reset" | "unsupported"> {
    const { prefix = "", since } = this.#options;
    try {
      if (since !== RESET) return await this.#pageAfter(since, false);
      return "reset";
    } catch (error) {
      if (this.#closing.signal.aborted) throw error;
      if (!codesOf(error).includes("no-such-route")) {
        this.#openError = error;
        this.close();
        throw error;
      }
      this.#fallback = watchWithInitial(this.#deps, { prefix, signal: this.#closing.signal, onState: (state) => this.#setState(state) });
      return "unsupported";
    } finally {
      this.#isOpen = true;
    }
  }

  async *#events(): AsyncGenerator<Event> {
    const first = await this.#first;
    if (first === "unsupported") {
      if (this.#options.since !== undefined) yield* RESET_EVENTS;
      yield* this.#fallback!;
      return;
    }
    if (first !== "reset") yield* this.#follow(first, false);
    for (;;) {
      if (this.#hasCaughtUp) this.#setState("reconnecting");
      yield* RESET_EVENTS;
      const page = await this.#pageAfter(undefined, false);
      if (page !== "reset") yield* this.#follow(page, true);
    }
  }

  /** Ends when no node can continue. A reader that resumed in the middle of a relisting would never remove the keys that are gone. */
  async *#follow(first: FeedPage, isRelisting: boolean): AsyncGenerator<Event> {
    let isCaughtUp = false;
    let reportedMs = -Infinity;
    for (let page: FeedPage | "reset" = first; page !== "reset";) {
      const receivedMs = performance.now();
      if (!(yield* this.#changesIn(page))) return;
      const catchesUp: boolean = !isCaughtUp && !page.more && page.unavailable === undefined;
      isCaughtUp ||= catchesUp;
      this.#hasCaughtUp ||= catchesUp;
      if (isCaughtUp) this.#setState(page.isolated === true || page.unavailable !== undefined ? "behind" : "live");
      const isDue = catchesUp || page.entries.length + page.deleted.length > 0 || receivedMs - reportedMs > IDLE_CHECKPOINT_MS;
      if (catchesUp && isRelisting) yield { kind: "caught-up" };
      if (isDue && (isCaughtUp || !isRelisting)) {
        reportedMs = receivedMs;
        yield { kind: "checkpoint", checkpoint: page.checkpoint };
      }
      if (catchesUp && !isRelisting) yield { kind: "caught-up" };
      await this.#leaveIfLagging(page);
      if (!page.more) await pause(PACE_MS, this.#closing.signal);
      page = await this.#pageAfter(page.checkpoint, !page.more);
    }
  }

  /** Returns false if a large value cannot be fetched, because its writes are lost. */
  async *#changesIn({ entries, deleted }: FeedPage): AsyncGenerator<Event, boolean> {
    for (const { key, token, expired } of deleted) yield { kind: expired === true ? "expire" : "delete", key, token };
    for (const entry of entries) {
      const isLeftOut = entry.value === undefined && this.#options.values !== false;
      const event = isLeftOut ? await this.#retrying(() => this.#fetch(entry)) : this.#putOf(entry);
      if (event === "reset") return false;
      yield event;
    }
    return true;
  }

  #putOf(entry: FeedEntry): Event {
    const { key, type, token, siblings = 1 } = entry;
    return { kind: "put", key, value: this.#deps.nodes.codec.valueOf(entry), type, contentType: typeOf(entry), siblings, token };
  }

  async #fetch({ key, token }: FeedEntry): Promise<Event> {
    const found = await this.#deps.read(key, { token, signal: this.#closing.signal });
    if (found === undefined) return { kind: "delete", key, token };
    const { value, type, contentType, siblings } = found;
    return { kind: "put", key, value, type, contentType, siblings, token: found.token };
  }

  async #pageAfter(since: string | undefined, waits: boolean): Promise<FeedPage | "reset"> {
    const { prefix = "", values = true } = this.#options;
    const { signal } = this.#closing;
    const feed = { prefix, since, values };
    const shared = waits && this.#target === undefined ? await this.#shared?.next(feed, signal) : undefined;
    // After a failure the request does not wait, so that the state soon says "live" again.
    const alone = (isFirst: boolean) =>
      readPage(this.#target ?? this.#deps.nodes, feed, waits && isFirst && this.#shared === undefined, signal);
    const page = shared ?? (await this.#retrying(alone));
    if (page === "reset") return page;
    if (this.#target !== undefined) this.#deps.nodes.prefer(page.node);
    this.#target = undefined;
    this.#node = page.node;
    return page;
  }

  /** Resolves with "reset" if no node will continue from the checkpoint. */
  async #retrying<T>(request: (isFirst: boolean) => Promise<T>): Promise<T | "reset"> {
    let refusedMs: number | undefined;
    for (let failures = 0; ; failures++) {
      try {
        return await request(failures === 0);
      } catch (error) {
        const codes = codesOf(error);
        const isRefused = codes.includes("behind") || codes.includes("cannot-resume");
        const mayPass = codes.some((code) => PASSING.has(code));
        if (isFinal(error, this.#hasCaughtUp) || (!this.#isOpen && !isRefused && !mayPass)) throw error;
        if (isRefused && (!mayPass || performance.now() - (refusedMs ??= performance.now()) > BEHIND_MS_MAX)) return "reset";
        if (!isRefused) this.#target = undefined;
        if (this.#hasCaughtUp) this.#setState(isRefused ? "behind" : "reconnecting");
      }
      await pause(backoffMs(failures), this.#closing.signal);
    }
  }

  /** As a plain watch does (../watch.ts). */
  async #leaveIfLagging({ node, isolated, unavailable }: FeedPage): Promise<void> {
    const { nodes } = this.#deps;
    const { signal } = this.#closing;
    if (unavailable !== undefined) this.#moveOn(node);
    if (isolated !== true || nodes.addresses.length === 1 || performance.now() - this.#lookedAroundMs < LOOK_AROUND_EVERY_MS) return;
    const better = await findBetterConnected(nodes, node, await reachableShare(nodes, node, signal), signal);
    this.#lookedAroundMs = performance.now();
    if (better !== undefined) this.#target = nodes.at(better);
  }

  #setState(state: WatchState): void {
    if (state === this.#state || this.#state === "closed") return;
    this.#state = state;
    this.#options.onState?.(state);
  }
}

const RESET_EVENTS: readonly Event[] = [{ kind: "reset" }, { kind: "checkpoint", checkpoint: RESET }];

/** One for each node that was asked. */
function codesOf(error: unknown): string[] {
  if (!(error instanceof ClientError)) return [];
  const all = error.cause instanceof AggregateError ? (error.cause.errors as unknown[]) : [];
  return [error, ...all].flatMap((one) => (one instanceof ClientError ? one.code : []));
}
