/** Reads one reader's page of the feed, waits for one that has changes, and renders it. */
import { setTimeout as sleep } from "node:timers/promises";
import { splitDatabase } from "../../../../core/data/reserved-keys.ts";
import { ConcordError } from "../../../../core/errors.ts";
import type { FeedChange, FeedRefusal } from "../../../../core/interface/feed.ts";
import type { KvValue } from "../../../../core/interface/kv.ts";
import { readChanges, type ChangesPage, type Checkpoint } from "../../../../core/routing/routed-feed.ts";
import { HttpError, RETRY } from "../../../../net/http/errors.ts";
import { isLargeCollection } from "../../io/parts.ts";
import { expiresIn } from "../../io/value.ts";
import { etagOf } from "../conditions.ts";
import { entryText, PAGE_BYTES } from "../list.ts";
import type { OperationDeps } from "../operation.ts";
import { cannotResume, Checkpoints, notACheckpoint, type GivenCheckpoint } from "./checkpoints.ts";
import { WaitingReaders } from "./waiting.ts";

const PAGE_KEYS = 1_000;

/** Values that are left out are still read. */
const READ_BYTES_WITHOUT_VALUES = 8 * PAGE_BYTES;

/** A push is usually milliseconds away, and the nodes of a new ring need a few pings to see that they all have a feed. */
const PATIENCE_MS = { behind: 1_000, foreign: 1_000, unsupported: 3_000, forgotten: 0, unavailable: 0 };
const RETRY_MS = 25;

/** On a ring, the holder that is read may get a change later than the one that has reported it. */
const SECOND_LOOK_MS = 250;

const ISOLATION_CHECK_EVERY_MS = 1_000;

export interface Reader {
  /** With that of its database. */
  readonly prefix: string;
  readonly since: GivenCheckpoint | undefined;
  readonly withValues: boolean;
  /** Of the size of a page, because several readers can share a response. */
  readonly share: number;
}

/** The end of a request's wait. */
export interface Wait {
  readonly ended: Promise<void>;
  readonly isOver: boolean;
}

export class Pages {
  readonly checkpoints = new Checkpoints();
  readonly waiting: WaitingReaders;
  readonly #deps: Pick<OperationDeps, "keyspace" | "commands">;
  /** Readers of the same state get the same objects. */
  readonly #texts = new WeakMap<FeedChange, string>();
  #isolation = { isIsolated: false, checkedMs: -Infinity };

  constructor(deps: Pick<OperationDeps, "keyspace" | "commands">) {
    this.#deps = deps;
    this.waiting = new WaitingReaders(deps.keyspace);
  }

  /** Rejects with HttpError or ConcordError. */
  async read({ prefix, withValues, share }: Reader, since: Checkpoint | undefined): Promise<ChangesPage> {
    const bytesMax = share * (withValues ? PAGE_BYTES : READ_BYTES_WITHOUT_VALUES);
    const request = { prefix, since, limit: Math.ceil(share * PAGE_KEYS), bytesMax };
    for (const startedMs = performance.now(); ; await sleep(RETRY_MS)) {
      const page = await readChanges(this.#deps.keyspace, request).catch((error: unknown) => {
        throw error instanceof ConcordError && error.code === "malformed" && since !== undefined ? notACheckpoint() : error;
      });
      if (page.kind === "page") return page;
      if (performance.now() - startedMs >= PATIENCE_MS[page.kind]) throw errorOf(page);
    }
  }

  /** Resolves with the first page that has news, or with an empty one when the wait ends. */
  async next(reader: Reader, wait: Wait): Promise<ChangesPage> {
    using wakeup = this.waiting.listen(reader.prefix);
    let since: Checkpoint | undefined = reader.since;
    const ended = wait.ended.then(() => false);
    for (let wasWoken = false; ;) {
      await this.waiting.turn();
      wakeup.arm();
      const page = await this.read(reader, since);
      if (page.changes.length > 0 || page.more || since === undefined) return page;
      since = page.checkpoint;
      const secondLook: Promise<boolean> | undefined = wasWoken ? sleep(SECOND_LOOK_MS, false) : undefined;
      wasWoken = await Promise.race([wakeup.woken.then(() => true), ended, secondLook ?? ended]);
      if (wait.isOver) return page;
    }
  }

  textOf({ prefix, since, withValues }: Reader, { changes, checkpoint, more, unavailable }: ChangesPage): string {
    const entries: string[] = [];
    const deleted: object[] = [];
    for (const change of changes) {
      const { key, value, token, isExpired } = change;
      if (value === undefined)
        deleted.push({ key: splitDatabase(key).key, token, expired: isExpired || this.waiting.hasExpired(key) || undefined });
      else if (!withValues || isLargeCollection(value)) entries.push(this.#withoutValue(key, value));
      else entries.push(this.#texts.getOrInsertComputed(change, () => entryText(this.#listed(key, value), true)));
    }
    const text = this.checkpoints.textOf(prefix, checkpoint, since?.omitted);
    const rest = JSON.stringify({ deleted, checkpoint: text, more, unavailable, isolated: this.#isIsolated || undefined });
    return `{"entries":[${entries.join(",\n")}],${rest.slice(1)}`;
  }

  #listed(key: string, value: KvValue) {
    return { key: splitDatabase(key).key, type: this.#deps.commands.values.typeOf(key, value), value };
  }

  #withoutValue(stored: string, value: KvValue): string {
    const { key, type } = this.#listed(stored, value);
    const bytes = isLargeCollection(value) ? value.approximateBytes : value.value.length;
    const siblings = value.siblings > 1 ? value.siblings : undefined;
    const names = { etag: etagOf(value.tag), token: value.token };
    return JSON.stringify({
      key,
      type,
      bytes,
      siblings,
      expiresIn: expiresIn(value),
      contentType: value.contentType || undefined,
      ...names,
    });
  }

  /** Whether this node reaches at most half of the nodes that it has met. */
  get #isIsolated(): boolean {
    const nowMs = performance.now();
    if (nowMs - this.#isolation.checkedMs < ISOLATION_CHECK_EVERY_MS) return this.#isolation.isIsolated;
    const met = this.#deps.keyspace.kv.status().peers.filter(({ status }) => status !== "unknown");
    const isIsolated = 2 * met.filter(({ status }) => status === "dead").length > met.length;
    this.#isolation = { isIsolated, checkedMs: nowMs };
    return isIsolated;
  }
}

function errorOf({ kind, why }: FeedRefusal): Error {
  switch (kind) {
    case "behind":
      return new HttpError(503, why, { kind, headers: RETRY, hint: "Try again, or use another node. After a restore, omit since." });
    case "unavailable":
      return new ConcordError("unavailable", why);
    case "unsupported":
      return new HttpError(404, why, { kind: "no-such-route", hint: "Use /v1/watch, and list the keys." });
    default:
      return cannotResume(why);
  }
}
