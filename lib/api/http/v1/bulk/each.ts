/**
 * POST /v1/each: many requests about single keys in one. Each part runs through the handler of its own route, so it gets the reply that it
 * would get alone. The parts share a sync, never a fate. Those of one key take effect in their order.
 */
import { formatError, HttpError, RETRY } from "../../../../net/http/errors.ts";
import { clientBodies, TOO_MANY_BODIES } from "../../../../runtime/body-budget.ts";
import { tooLarge } from "../../io/body.ts";
import type { HttpContext } from "../../io/context.ts";
import { LARGE_BYTES } from "../../io/unread-budget.ts";
import type { Caller, KeyReply } from "../key-route.ts";
import { createOperation, type Operation, type OperationDeps } from "../operation.ts";
import { PARTS_MAX, partsIn, partsSchema, type KeyRoutes, type Part } from "./each-parts.ts";
import { Replies, REPLIES_TYPE } from "./each-replies.ts";

const BODY_BYTES_MAX = 1024 * 1024;

/** The memory of a running part, besides its body. */
const PART_BYTES = 2 * 1024;

/** For the values in one response. Further reads do not run. */
const VALUES_BYTES_MAX = 8 * 1024 * 1024;

/** The size of a value is known only once it has been read. */
const READS_AT_ONCE = 32;

/** Parts of one key that each wait for another node could exceed the request's deadline. Those that are left after this time do not run. */
const KEY_MS_MAX = 1_000;

const NOT_RUN: KeyReply = { status: 0, headers: {}, body: "" };

const OVERTAKEN = replyOf(new HttpError(504, "the write has failed, and a later one of its key is stored; do not repeat it"));

/** Never rejects. `onSubmitted` is called if later writes of the key may start before this one has ended. */
type RunPart = (part: Part, onSubmitted?: () => void) => Promise<KeyReply>;

export function createEach(deps: OperationDeps, routes: KeyRoutes): Operation {
  return createOperation({
    summary: "Runs many requests about single keys",
    description:
      `Up to ${PARTS_MAX} reads, writes, deletions, touches and increments, in 1 MiB. Each gets the reply and needs the access token that it ` +
      "would alone. Those of one key take effect in their order. The response has a line [position, status, headers, length] for each, " +
      "and then its body and a line break. Status 0 says that the request has not run, and must be sent alone. After a 4xx, none has run.",
    query: {},
    headers: {},
    body: { "application/json": partsSchema },
    responses: { 200: { description: "The replies, as they become ready.", content: { [REPLIES_TYPE]: undefined } } },
    errorStatuses: [400, 413, 503, 504],
    example: `curl localhost:8001/v1/each -d '[{"method":"GET","path":"/v1/kv/hello"}]'`,
    async handle(c) {
      const body = await deps.bodies.bytes(c, BODY_BYTES_MAX);
      const parts = partsIn(body, routes);
      const reservation = clientBodies.reserve();
      if (!reservation.growTo(body.length + parts.length * PART_BYTES)) throw new HttpError(503, TOO_MANY_BODIES, { headers: RETRY });
      const replies = new Replies(c, parts.length);
      void runAll(parts, createRunner(deps, routes, c, parts), replies).finally(() => reservation.release());
      return replies.response();
    },
  });
}

function runAll(parts: readonly Part[], run: RunPart, replies: Replies): Promise<unknown> {
  const runOne = async (part: Part): Promise<void> => replies.add(part.position, await run(part));
  const reads: Part[] = [];
  const running: Promise<void>[] = [];
  for (const ofKey of Map.groupBy(parts, ({ key, query }) => `${Number(query.get("db") ?? 0)}/${key}`).values()) {
    if (!ofKey.some(({ isWrite }) => isWrite)) reads.push(...ofKey);
    else running.push(ofKey.length === 1 ? runOne(ofKey[0]!) : runInOrder(ofKey, run, replies));
  }
  const unread = reads.values();
  const readOn = async (): Promise<void> => {
    for (const part of unread) await runOne(part);
  };
  return Promise.all([...running, ...reads.slice(0, READS_AT_ONCE).map(readOn)]);
}

/**
 * A write starts when the one before it has been submitted, so that both share a sync. A client may repeat a part that has been refused
 * or has not run, and that repetition must not overtake a later part. So those do not run either.
 */
async function runInOrder(parts: readonly Part[], run: RunPart, replies: Replies): Promise<void> {
  const untilMs = performance.now() + KEY_MS_MAX;
  const started: Promise<KeyReply>[] = [];
  let isStopped = false;
  for (const part of parts) {
    if (!part.isWrite) await Promise.all(started);
    if (isStopped || performance.now() > untilMs) break;
    const { promise: mayGoOn, resolve: goOn } = Promise.withResolvers<void>();
    const onReply = (reply: KeyReply): KeyReply => {
      isStopped ||= invitesRetry(reply);
      goOn();
      return reply;
    };
    started.push(run(part, goOn).then(onReply));
    await mayGoOn;
  }
  const ended = await Promise.all(started);
  const lastStored = ended.findLastIndex(({ status }, at) => status === 200 && parts[at]!.isWrite);
  for (const [at, { position }] of parts.entries()) {
    const reply = ended[at] ?? NOT_RUN;
    replies.add(position, at < lastStored && invitesRetry(reply) ? OVERTAKEN : reply);
  }
}

function invitesRetry(reply: KeyReply): boolean {
  return reply === NOT_RUN || "retry-after" in reply.headers;
}

function createRunner({ partHooks, ring }: OperationDeps, routes: KeyRoutes, c: HttpContext, parts: readonly Part[]): RunPart {
  const { client, outgoing } = c.env;
  const denial = parts.some(({ isWrite }) => isWrite) ? partHooks.writeDenial(c) : undefined;
  const unread = c.get("unread");
  const startedMs = performance.now();
  let valuesBytes = 0;
  let countedBytes = 0;

  /** Throws HttpError if too many responses are unread. The budget ignores small amounts, so values are counted in sums. */
  const countValue = (bytes: number): void => {
    const uncounted = valuesBytes + bytes - countedBytes;
    if (uncounted >= LARGE_BYTES) {
      unread?.add(uncounted, outgoing);
      countedBytes += uncounted;
    }
    valuesBytes += bytes;
  };

  const answer = async (part: Part, onSubmitted: (() => void) | undefined): Promise<KeyReply> => {
    if (part.isWrite && denial !== undefined) throw denial;
    if (!part.isWrite && valuesBytes > VALUES_BYTES_MAX) return NOT_RUN;
    const { body } = part;
    const caller: Caller = {
      client,
      outgoing: onSubmitted === undefined ? {} : { onSubmitted },
      hasBody: body.length > 0,
      body: (bytesMax) => (body.length > bytesMax ? Promise.reject(tooLarge(bytesMax)) : Promise.resolve(body)),
    };
    const reply = await routes[part.operation].run(caller, part);
    if (typeof reply === "function" || (!part.isWrite && valuesBytes > VALUES_BYTES_MAX)) return NOT_RUN;
    if (!part.isWrite) countValue(reply.body.length);
    const isForwarded = ring.forwardsKeys && ring.forClients.forwarding().forwards(part.key);
    return isForwarded ? { ...reply, headers: { ...reply.headers, "concord-forwarded": "1" } } : reply;
  };

  return async (part, onSubmitted) => {
    let error: HttpError | undefined;
    const reply = await answer(part, onSubmitted).catch((thrown: unknown) => replyOf((error = partHooks.explain(thrown))));
    const { operation, key } = part;
    if (reply !== NOT_RUN)
      partHooks.onEnd({ operation, key, status: reply.status, seconds: (performance.now() - startedMs) / 1000, error });
    return reply;
  };
}

function replyOf(error: HttpError): KeyReply {
  const { text, headers } = formatError(error, "problem");
  return { status: error.status, headers, body: text };
}
