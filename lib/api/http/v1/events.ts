/** GET /v1/events: what this node says to its peers, hears from them and does, as server-sent events. */
import * as v from "valibot";
import { createEventStreams, STREAM_LIMITS, type StreamLimits } from "../exchange/event-stream.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";

/** Listeners are people at pages, and a program or two. */
const LIMITS: StreamLimits = { ...STREAM_LIMITS, watchersMax: 50 };

const names = (description: string) => v.optional(v.pipe(v.array(v.string()), v.description(description)));
const seen = v.optional(
  v.pipe(v.record(v.string(), v.string()), v.description("Which writes were seen: of each writer the numbers, such as 1-3,5.")),
);

const eventData = v.object({
  atMs: v.pipe(v.number(), v.description("By the time that all nodes share.")),
  machineMs: v.pipe(
    v.number(),
    v.description("By a clock that all processes of one machine share: puts events of several nodes in order."),
  ),
  peer: v.optional(v.pipe(v.string(), v.description("Its address, as in /status."))),
  name: v.optional(v.string()),
  way: v.optional(v.picklist(["sent", "received"])),
  exchange: v.optional(v.pipe(v.number(), v.description("The same in a question and its answer."))),
  hash: v.optional(v.pipe(v.string(), v.description("Of all that the sender of a ping holds, or this node; as /store/hash says it."))),
  same: v.optional(v.pipe(v.boolean(), v.description("Both held the same."))),
  seen,
  puts: names("Keys whose values are sent, ten at most."),
  deletes: names("Keys that are told to be deleted, ten at most."),
  changed: names("Keys that hold something else now, ten at most."),
});

export function createEvents({ events, stopping }: OperationDeps, limits: StreamLimits = LIMITS): Operation {
  const streams = createEventStreams(stopping, limits);
  return createOperation({
    summary: "Tells what the node says, hears and does",
    description:
      "Server-sent events. Messages to and from peers: ping, pong, push, push-ack, repair-request, repair-answer, read-request, read-answer. What the node " +
      "notices and does: store (it holds something else now, and once at the beginning), peer-up, peer-down, in-sync, differs, repair-started, repair-ended, " +
      "repair-stalled, refused. With Last-Event-ID it goes on after that event, for a minute; reset: what was missed is not known.",
    query: {
      keys: v.optional(schemas.flag("Whether store events have the first keys and the beginnings of their values."), "false"),
      recent: v.optional(
        schemas.flag("Whether what is remembered comes first: all since somebody began to listen, up to a minute ago."),
        "false",
      ),
    },
    headers: { "last-event-id": schemas.lastEventId },
    answers: { 200: { description: "Events without an end.", content: { "text/event-stream": eventData } } },
    problems: [400, 503],
    example: "curl -N localhost:8001/v1/events",
    handle: ({ query: { keys, recent }, headers: { "last-event-id": lastEventId }, context }) =>
      streams.open(context, {
        log: () => events.log,
        lastEventId,
        fromOldest: recent,
        pick: ({ bytes, withKeys }) => (keys ? (withKeys ?? bytes) : bytes),
        resetHint: "what was missed is not known here",
        greeting: (lastId) => events.begin(keys, lastId),
      }),
  });
}
