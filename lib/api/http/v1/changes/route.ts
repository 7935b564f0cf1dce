/**
 * POST /v1/changes: one page of the keys that have changed since a checkpoint (lib/core/feed/PROTOCOL.md). The node keeps nothing that a
 * reader needs, so the next page may come from another node. A live reader waits in its next request.
 */
import * as v from "valibot";
import { databasePrefix } from "../../../../core/data/reserved-keys.ts";
import { ConcordError } from "../../../../core/errors.ts";
import { validateJson } from "../../../../core/json/json.ts";
import { HttpError, httpErrorOf } from "../../../../net/http/errors.ts";
import type { HttpContext } from "../../io/context.ts";
import { endWithInput, json } from "../../io/response.ts";
import { entry } from "../list.ts";
import { createOperation, parse, type Operation, type OperationDeps } from "../operation.ts";
import * as schemas from "../schemas.ts";
import { db } from "../types/databases.ts";
import { Pages, type Reader, type Wait } from "./pages.ts";

/** Fits a checkpoint with all writers that a cluster may have, and millions of gaps. */
const BODY_BYTES_MAX = 16 * 1024 * 1024;

const WAIT_SECONDS_MAX = 30;
const FEEDS_MAX = 256;

/** The pages of one response end here. */
const SHARED_CHARS_MAX = 4 * 1024 * 1024;

const feed = v.strictObject({
  prefix: v.optional(schemas.prefix, ""),
  since: v.optional(v.pipe(v.string(), v.description("The checkpoint of the last page. Without it, the pages list all keys first."))),
  values: v.optional(v.pipe(v.boolean(), v.description("False leaves the values out.")), true),
});

const SECONDS = `0 to ${WAIT_SECONDS_MAX} seconds`;

const body = v.strictObject({
  ...feed.entries,
  wait: v.optional(
    v.pipe(v.number(), v.minValue(0, SECONDS), v.maxValue(WAIT_SECONDS_MAX, SECONDS), v.description("Seconds to wait for a change.")),
    0,
  ),
  feeds: v.optional(
    v.pipe(
      v.array(feed),
      v.minLength(1, "one feed or more"),
      v.maxLength(FEEDS_MAX, `${FEEDS_MAX} feeds at most`),
      v.description('Several readers in one request. The response is {"pages":[…]}, with null for each that must be requested alone.'),
    ),
  ),
});

const page = v.object({
  entries: v.pipe(v.array(entry), v.description("Keys with their present values. A collection of over 256 KiB comes without its value.")),
  deleted: v.array(v.object({ key: v.string(), token: v.string(), expired: v.optional(v.literal(true)) })),
  checkpoint: v.pipe(v.string(), v.description("Save it after you have handled the page, and send it as since.")),
  more: v.pipe(v.boolean(), v.description("False once all keys and changes so far are reported.")),
  unavailable: v.optional(v.pipe(v.string(), v.description("Why some keys are not reported yet. Later pages have them."))),
  isolated: v.optional(v.pipe(v.literal(true), v.description("The node reaches at most half of the cluster, so it may lack writes."))),
});

export function createChanges(deps: OperationDeps): Operation {
  const pages = new Pages(deps);
  const waits = new Set<RequestWait>();
  deps.stopping.addEventListener("abort", () => waits.forEach((wait) => wait.end()));

  const readerOf = (database: number, given: v.InferOutput<typeof feed>, share: number): Reader => {
    const prefix = databasePrefix(database) + given.prefix;
    return {
      prefix,
      since: given.since === undefined ? undefined : pages.checkpoints.parse(prefix, given.since),
      withValues: given.values,
      share,
    };
  };

  /** The first page with news ends the wait of the others. */
  const answer = async (reader: Reader, wait: RequestWait | undefined): Promise<string> => {
    const read = await (wait === undefined ? pages.read(reader, reader.since) : pages.next(reader, wait));
    if (wait?.isOver === false) pages.waiting.onPage();
    wait?.end();
    return pages.textOf(reader, read);
  };

  return createOperation({
    summary: "Reads the changes since a checkpoint",
    description:
      "Each changed key comes with its present value, possibly more than once. Any node accepts the checkpoint, or responds with 503 while " +
      "it is behind. After 410 from all nodes, discard the checkpoint and start again: the keys that no page has before more is false are gone.",
    query: { db },
    headers: {},
    body: { "application/json": body },
    responses: { 200: { description: "A page.", content: { "application/json": page } } },
    errorStatuses: [400, 410, 413, 503],
    example: `curl localhost:8001/v1/changes -d '{"prefix":"user/"}'`,
    async handle(c, { query }) {
      const { wait: seconds, feeds, ...only } = parseRequest(Buffer.from(await deps.bodies.bytes(c, BODY_BYTES_MAX)).toString("utf8"));
      if (deps.stopping.aborted) throw new ConcordError("stopping", "this node is stopping");
      using wait = seconds > 0 ? new RequestWait(c, seconds, deps.watches, waits) : undefined;
      if (feeds === undefined) return json(c, await answer(readerOf(query.db, only, 1), wait));
      const orNull = (error: unknown): string => {
        if (httpErrorOf(error) === undefined) throw error;
        wait?.end();
        return "null";
      };
      const texts = await Promise.all(
        feeds.map((one) => Promise.try(() => answer(readerOf(query.db, one, 1 / feeds.length), wait)).catch(orNull)),
      );
      let chars = 0;
      return json(c, `{"pages":[${texts.map((text) => ((chars += text.length) > SHARED_CHARS_MAX ? "null" : text)).join(",")}]}`);
    },
  });
}

/** Throws HttpError. */
function parseRequest(text: string): v.InferOutput<typeof body> {
  if (!validateJson(text || "{}").ok) throw new HttpError(400, 'the body must be JSON, such as {"prefix":"user/"}', { field: "body" });
  const given = parse(body, JSON.parse(text || "{}"), (path) => ({ field: path || "body" }));
  if (given.feeds !== undefined && (given.prefix !== "" || given.since !== undefined || !given.values))
    throw new HttpError(400, 'beside "feeds", give the prefix, since and values in each feed', { field: "feeds" });
  return given;
}

/** A waiting request counts as a watch. It ends with its time, its client or the node. */
class RequestWait implements Wait, Disposable {
  readonly ended: Promise<void>;
  isOver = false;
  readonly #resolve: () => void;
  readonly #timer: NodeJS.Timeout;
  readonly #leave: () => void;

  /** Throws `overloaded`. */
  constructor(
    { env: { incoming, outgoing, isInProcess } }: HttpContext,
    seconds: number,
    slots: OperationDeps["watches"],
    all: Set<RequestWait>,
  ) {
    if (slots.open >= slots.max) throw new ConcordError("overloaded", slots.refuse());
    ({ promise: this.ended, resolve: this.#resolve } = Promise.withResolvers<void>());
    this.#timer = setTimeout(this.end, seconds * 1000);
    slots.open++;
    all.add(this);
    this.#leave = () => {
      slots.open--;
      all.delete(this);
    };
    if (isInProcess === true) return;
    endWithInput(incoming, outgoing);
    outgoing.mayPause = true;
    outgoing.once("close", this.end);
  }

  readonly end = (): void => {
    this.isOver = true;
    this.#resolve();
  };

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    this.#leave();
  }
}
