/** GET /v1/watch: changes of keys as server-sent events, each when it is on this node's disk. */
import * as v from "valibot";
import type { EventLog } from "../exchange/event-log.ts";
import { createEventStreams, STREAM_LIMITS, type StreamLimits } from "../exchange/event-stream.ts";
import { createFeed, type FeedEvent } from "./feed.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";

const eventData = v.object({
  key: v.string(),
  token: v.pipe(v.string(), v.description("Names what the key holds after the change, for a write that has seen it.")),
  etag: v.optional(v.string()),
  siblings: v.optional(v.number()),
  bytes: v.optional(v.pipe(v.number(), v.description("The value's size. Values over 1 MiB are not sent along."))),
  expiresIn: v.optional(v.number()),
  ...schemas.valueMembers,
});

export function createWatch({ kv, stopping }: OperationDeps, limits: StreamLimits = STREAM_LIMITS): Operation {
  let feed: EventLog<FeedEvent> | undefined;
  const streams = createEventStreams(stopping, limits);
  return createOperation({
    summary: "Watches keys",
    description:
      "Server-sent events: put, delete and expire, each with an id. With Last-Event-ID it goes on after that event; when the place is no longer " +
      "known, or was another node's, a reset event comes first: list the keys again. overrun: the reader is too slow; come back with the last id. " +
      "To begin with what is there, open the watch and then list.",
    query: { prefix: v.optional(schemas.prefix, "") },
    headers: { "last-event-id": schemas.lastEventId },
    answers: { 200: { description: "Events without an end.", content: { "text/event-stream": eventData } } },
    problems: [400, 503],
    example: "curl -N 'localhost:8001/v1/watch?prefix=user/'",
    handle: ({ query: { prefix }, headers: { "last-event-id": lastEventId }, context }) =>
      streams.open(context, {
        log: () => (feed ??= createFeed(kv)),
        lastEventId,
        pick: ({ key, bytes }) => (key.startsWith(prefix) ? bytes : undefined),
        resetHint: "what was missed is not known here; list the keys again",
      }),
  });
}
