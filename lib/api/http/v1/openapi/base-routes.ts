/**
 * What the OpenAPI document says of the routes outside /v1. They read their input themselves, and take what they do not know; so this describes them
 * and checks nothing.
 */
import * as v from "valibot";
import type { Fields, Operation } from "../operation.ts";
import * as schemas from "../schemas.ts";

export type Description = Omit<Operation, "handle">;

const text = (description: string) => v.pipe(v.string(), v.description(description));
const optional = (description: string) => v.optional(text(description));

const w = optional("How many nodes must hold the write on their disks before it is answered; 1 by default.");
const token = optional("What the caller has seen of the key: the token of an earlier answer.");
const ttl = optional("Seconds until the value is gone, fractions allowed; stays for good without.");

const pair = v.object({ key: v.string(), value: v.pipe(v.unknown(), v.description("Any JSON.")), ttl: v.optional(v.number()) });
const pairs = v.union([pair, v.array(pair)]);
const shown = v.object(schemas.valueMembers);
const receipt = { key: v.string(), copies: v.number(), token: v.string() };
const anyObject = v.record(v.string(), v.unknown());
const oneMember = v.pipe(anyObject, v.description('One pair, such as {"key1":"value1"}.'));

interface Answered {
  readonly status?: number;
  readonly is: string;
  readonly schema?: v.GenericSchema;
  readonly type?: string;
}

function describe(
  summary: string,
  example: string,
  { status = 200, is, schema, type = "application/json" }: Answered,
  more: Partial<Description> = {},
): Description {
  const answers = { [status]: { description: is, content: { [type]: schema } } };
  const query: Fields = {};
  return { summary, query, headers: {}, problems: [], example: `curl ${example}`, answers, ...more };
}

const jsonBody = (schema: v.GenericSchema) => ({ "application/json": schema });

/** By method and path, in the order in which the document lists them. */
export const PLAIN_ROUTES: Readonly<Record<string, Description>> = {
  "GET /store": describe("All pairs", "localhost:8001/store", { is: "In the order of their keys.", schema: v.array(pair) }),
  "POST /store": describe(
    "Writes a pair, or many",
    `localhost:8001/store -d '{"key":"hello","value":"world"}'`,
    {
      is: "Stored.",
      schema: v.union([v.object({ ...receipt, stored: v.boolean() }), v.object({ stored: v.number(), copies: v.number() })]),
    },
    {
      description: "Takes a pair, an array of pairs, or a pair a line, as GET /store gives them. The answer names what it has ignored.",
      query: { w, ttl, token },
      body: jsonBody(pairs),
      problems: [400, 413, 503, 507],
    },
  ),
  "GET /store/key": describe(
    "Reads a value",
    "'localhost:8001/store/key?key=hello'",
    { is: "The value.", schema: shown },
    { description: 'The key may also come as the body {"key":"hello"}.', query: { key: optional("The key.") }, problems: [400, 404] },
  ),
  "DELETE /store/key": describe(
    "Deletes a key",
    "-X DELETE 'localhost:8001/store/key?key=hello'",
    { is: "Deleted.", schema: v.object({ ...receipt, deleted: v.boolean() }) },
    {
      description: 'The key may also come as the body {"key":"hello"}.',
      query: { key: optional("The key."), w, token },
      problems: [400, 404, 503, 507],
    },
  ),
  "GET /store/hash": describe("A hash of all data", "localhost:8001/store/hash", {
    is: "Equal on all nodes that hold the same.",
    schema: v.object({ hash: v.string() }),
  }),
  "POST /replicate": describe(
    "Stores pairs here, and pushes them to nobody",
    `localhost:8001/replicate -d '{"key":"hello","value":"world"}'`,
    { is: "Stored.", schema: v.object({ message: v.string() }) },
    { description: "What nodes of the base protocol send each other.", body: jsonBody(pairs), problems: [400, 413, 503] },
  ),
  "POST /key": describe(
    "Makes a key that is not there yet",
    `localhost:8001/key -d '{"key1":"value1"}'`,
    { is: "The pair.", schema: oneMember },
    { description: "409 when this node holds the key already.", body: jsonBody(oneMember), problems: [400, 413, 503, 507] },
  ),
  "GET /key/{key}": describe("Reads a pair", "localhost:8001/key/key1", { is: "The pair.", schema: oneMember }, { problems: [404] }),
  "DELETE /key/{key}": describe(
    "Deletes a pair",
    "-X DELETE localhost:8001/key/key1",
    { is: "Deleted.", schema: v.object({ message: v.string() }) },
    { problems: [404, 503, 507] },
  ),
  "GET /ping": describe("Answers", "localhost:8001/ping", { is: "There is a node.", schema: v.object({ message: v.string() }) }),
  "GET /livez": describe("Whether the process lives", "localhost:8001/livez", {
    is: "It does, also while its data is being opened.",
    schema: v.object({ alive: v.boolean() }),
  }),
  "GET /readyz": describe(
    "Whether clients may be sent here",
    "localhost:8001/readyz",
    { is: "They may.", schema: v.object({ ready: v.boolean(), attention: optional("That GET /status has something for a person.") }) },
    { problems: [503] },
  ),
  "GET /health": describe(
    "Whether the node has stopped",
    "localhost:8001/health",
    { is: "It has not.", schema: v.object({ status: v.string() }) },
    { problems: [503] },
  ),
  "GET /status": describe(
    "What the node knows of itself and its peers",
    "localhost:8001/status",
    { is: "Its status.", schema: anyObject },
    {
      query: { history: optional("true adds the last hour: who agreed with whom, repairs, requests, refusals.") },
    },
  ),
  "GET /metrics": describe("Counters and gauges", "localhost:8001/metrics", { is: "As Prometheus reads them.", type: "text/plain" }),
  "POST /scrub": describe("Has all that is stored looked over", "-X POST localhost:8001/scrub", {
    status: 202,
    is: "It has begun; GET /status tells of it by this number.",
    schema: v.object({ scrub: v.number() }),
  }),
  "POST /repair": describe(
    "Repairs this node from a peer, now",
    "-X POST 'localhost:8001/repair?peer=http://localhost:8002'",
    { is: "What it found and cost, or with dryRun what it would.", schema: anyObject },
    {
      description: "202 when it takes longer than a request may.",
      query: {
        peer: text("The URL of a peer that this node knows."),
        dryRun: optional("true only compares the two."),
        acceptRemovals: optional("true lets it remove values although the peer cannot show that they were deleted."),
      },
      problems: [400, 502, 503],
    },
  ),
  "POST /backup": describe(
    "Takes a backup",
    "-fX POST localhost:8001/backup -o monday.backup",
    { is: "The node at this moment, for concord restore.", type: "application/octet-stream" },
    { description: "Only a file whose last piece has come is whole; concord restore finds that out.", problems: [503] },
  ),
  "POST /compact": describe(
    "Has the data file made smaller",
    "-X POST localhost:8001/compact",
    { status: 202, is: "It has begun; GET /status tells of it by this number.", schema: v.object({ compaction: v.number() }) },
    { problems: [503, 507] },
  ),
  "GET /": describe("The page that shows the node, for browsers", "localhost:8001", {
    is: "The page, or a few commands for who does not ask for HTML.",
    type: "text/html",
  }),
  "GET /client.js": describe("The client for programs, for pages", "localhost:8001/client.js", {
    is: "A module.",
    type: "text/javascript",
  }),
  "GET /client.d.ts": describe("Its types", "localhost:8001/client.d.ts", { is: "For TypeScript.", type: "text/plain" }),
};
