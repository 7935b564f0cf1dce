/**
 * OpenAPI descriptions of the routes outside /v1. Those routes parse their own input and ignore unknown fields, so these schemas validate
 * nothing.
 */
import * as v from "valibot";
import type { Fields, Operation } from "../operation.ts";
import * as schemas from "../schemas.ts";

export type Description = Omit<Operation, "handle">;

const text = (description: string) => v.pipe(v.string(), v.description(description));
const optional = (description: string) => v.optional(text(description));

const w = optional("How many nodes must store the write before the response is sent. Default: 1.");
const token = optional("The token from an earlier response for this key. The write replaces only the values that it covers.");
const r = optional("How many nodes are read, including this one. Default: 1.");
const seen = optional("The token from an earlier response for this key. The value is at least as new, or the status is 503.");
const ttl = optional("Seconds until the value expires; fractions are allowed. Default: no expiry.");

const pair = v.object({ key: v.string(), value: v.pipe(v.unknown(), v.description("Any JSON.")), ttl: v.optional(v.number()) });
const pairs = v.union([pair, v.array(pair)]);
const shown = v.object(schemas.valueMembers);
const receipt = { key: v.string(), copies: v.number(), token: v.string() };
const anyObject = v.record(v.string(), v.unknown());
const oneMember = v.pipe(anyObject, v.description('One pair, such as {"key1":"value1"}.'));

const primaryStatus = v.looseObject({
  role: v.picklist(["primary", "candidate", "follower", "searching"]),
  whyCutOff: optional("Why a node with voters refuses requests."),
  voters: v.optional(
    v.object({
      isInEffect: v.boolean(),
      members: v.array(
        v.object({
          name: v.string(),
          state: v.picklist(["counts", "joining", "down"]),
          behind: v.optional(v.pipe(v.number(), v.description("About how many writes it lacks, if it does not keep up with the primary."))),
          isFull: v.optional(v.pipe(v.boolean(), v.description("Its disk has no space for new values."))),
        }),
      ),
      strangers: v.optional(v.array(v.object({ name: v.string(), address: v.string(), why: text("Why this node ignores it.") }))),
      needed: v.pipe(v.number(), v.description("The size of a majority.")),
      spare: v.pipe(v.number(), v.description("How many more voters may fail now. Negative without a majority.")),
      hasOneHistory: v.pipe(v.boolean(), v.description("Whether unconfirmed writes are discarded. Otherwise they may merge late.")),
      discardedWrites: v.pipe(v.number(), v.description("How many this node has discarded since it started.")),
      pending: v.optional(v.object({ names: v.array(v.string()), why: text("What this list waits for, before it takes effect.") })),
    }),
  ),
});

interface SuccessResponse {
  readonly status?: number;
  readonly description: string;
  readonly schema?: v.GenericSchema;
  readonly type?: string;
}

function describe(
  summary: string,
  example: string,
  { status = 200, description, schema, type = "application/json" }: SuccessResponse,
  more: Partial<Description> = {},
): Description {
  const responses = { [status]: { description, content: { [type]: schema } } };
  const query: Fields = {};
  return { summary, query, headers: {}, errorStatuses: [], example: `curl ${example}`, responses, ...more };
}

const jsonBody = (schema: v.GenericSchema) => ({ "application/json": schema });

/** By method and path, in the order in which the document lists them. */
export const BASE_ROUTES: Readonly<Record<string, Description>> = {
  "GET /store": describe("All pairs", "localhost:8001/store", { description: "In the order of their keys.", schema: v.array(pair) }),
  "POST /store": describe(
    "Writes a pair, or many",
    `localhost:8001/store -d '{"key":"hello","value":"world"}'`,
    {
      description: "Stored.",
      schema: v.union([v.object({ ...receipt, stored: v.boolean() }), v.object({ stored: v.number(), copies: v.number() })]),
    },
    {
      description: "Accepts a pair, an array of pairs, or one pair per line, in the format of GET /store.",
      query: { w, ttl, token },
      body: jsonBody(pairs),
      errorStatuses: [400, 413, 503, 507],
    },
  ),
  "GET /store/key": describe(
    "Reads a value",
    "'localhost:8001/store/key?key=hello'",
    { description: "The value.", schema: shown },
    {
      description: 'The key may also come as the body {"key":"hello"}.',
      query: { key: optional("The key."), r, token: seen },
      errorStatuses: [400, 404, 503],
    },
  ),
  "DELETE /store/key": describe(
    "Deletes a key",
    "-X DELETE 'localhost:8001/store/key?key=hello'",
    { description: "Deleted.", schema: v.object({ ...receipt, deleted: v.boolean() }) },
    {
      description: 'The key may also come as the body {"key":"hello"}.',
      query: { key: optional("The key."), w, token },
      errorStatuses: [400, 404, 503, 507],
    },
  ),
  "GET /store/hash": describe("A hash of all data", "localhost:8001/store/hash", {
    description: "Equal on all nodes that hold the same keys and values. Their TTLs may still differ.",
    schema: v.object({ hash: v.string() }),
  }),
  "POST /replicate": describe(
    "Stores pairs without pushing them to peers",
    `localhost:8001/replicate -d '{"key":"hello","value":"world"}'`,
    {
      description: "Stored, except for `skipped` agreed keys.",
      schema: v.object({ message: v.string(), skipped: v.optional(v.number()) }),
    },
    { description: "Nodes of the base protocol replicate with this request.", body: jsonBody(pairs), errorStatuses: [400, 413, 422, 503] },
  ),
  "POST /key": describe(
    "Creates a key that does not exist yet",
    `localhost:8001/key -d '{"key1":"value1"}'`,
    { description: "The pair.", schema: oneMember },
    {
      description: "409 when this node holds the key already.",
      query: { w, ttl },
      body: jsonBody(oneMember),
      errorStatuses: [400, 413, 503, 507],
    },
  ),
  "GET /key/{key}": describe(
    "Reads a pair",
    "localhost:8001/key/key1",
    { description: "The pair.", schema: oneMember },
    { query: { r, token: seen }, errorStatuses: [400, 404, 503] },
  ),
  "DELETE /key/{key}": describe(
    "Deletes a pair",
    "-X DELETE localhost:8001/key/key1",
    { description: "Deleted.", schema: v.object({ message: v.string() }) },
    { query: { w, token }, errorStatuses: [400, 404, 503, 507] },
  ),
  "POST /join": describe(
    "Adds a running node to the cluster",
    `localhost:8001/join -d '{"node_id":"node2","address":"localhost:8002"}'`,
    {
      description: "The node is a member. With --agree, it is also in the etcd group.",
      schema: v.object({ message: v.string() }),
    },
    {
      description: "Safe to repeat. A node that is started with --join or RAFT_JOIN_ADDR joins by itself.",
      body: jsonBody(
        v.object({ node_id: text("The node's name."), address: text("The host and port, or the URL, of its HTTP interface.") }),
      ),
      errorStatuses: [400, 413, 502, 503],
    },
  ),
  "GET /ping": describe("Checks that the node responds", "localhost:8001/ping", {
    description: "The node is running.",
    schema: v.object({ message: v.string() }),
  }),
  "GET /livez": describe("Liveness check", "localhost:8001/livez", {
    description: "The process is running. It may still be opening its data.",
    schema: v.object({ alive: v.boolean() }),
  }),
  "GET /readyz": describe(
    "Readiness check",
    "localhost:8001/readyz",
    {
      description: "The node is ready for clients.",
      schema: v.object({ ready: v.boolean(), attention: optional("A warning for the operator; GET /status has the details.") }),
    },
    { errorStatuses: [503] },
  ),
  "GET /primary": describe(
    "Whether this node is the primary, for load balancers",
    "localhost:8001/primary",
    { description: "It is. Any other node answers 503, and one without --primary 404.", schema: v.object({ primary: v.boolean() }) },
    { errorStatuses: [404, 503] },
  ),
  "GET /health": describe(
    "Whether the node has stopped",
    "localhost:8001/health",
    { description: "The node is running.", schema: v.object({ status: v.string() }) },
    { errorStatuses: [503] },
  ),
  "GET /status": describe(
    "The status of the node and its peers",
    "localhost:8001/status",
    { description: "The status. It has more fields than these.", schema: v.looseObject({ primary: v.optional(primaryStatus) }) },
    {
      query: { history: optional("true adds the history of the last hour: agreement between nodes, repairs, requests and rejections.") },
    },
  ),
  "GET /metrics": describe("Counters and gauges", "localhost:8001/metrics", {
    description: "In the Prometheus text format.",
    type: "text/plain",
  }),
  "POST /scrub": describe("Starts verifying all stored data", "-X POST localhost:8001/scrub", {
    status: 202,
    description: "Started. GET /status reports it under this number.",
    schema: v.object({ scrub: v.number() }),
  }),
  "POST /repair": describe(
    "Repairs this node from a peer, now",
    "-X POST 'localhost:8001/repair?peer=http://localhost:8002'",
    { description: "What the repair found and what it cost; with dryRun, what it would find.", schema: anyObject },
    {
      description: "202 if the repair is still running when the request times out.",
      query: {
        peer: text("The URL of a peer that this node knows."),
        dryRun: optional("true only compares the two nodes."),
        acceptRemovals: optional("true allows removing values even if the peer cannot prove that they were deleted."),
      },
      errorStatuses: [400, 502, 503],
    },
  ),
  "POST /backup": describe(
    "Takes a backup",
    "-fX POST localhost:8001/backup -o monday.backup",
    { description: "A snapshot of the node, for concord restore.", type: "application/octet-stream" },
    { description: "concord restore detects a backup that was cut short.", errorStatuses: [503] },
  ),
  "POST /compact": describe(
    "Starts compacting the data file",
    "-X POST localhost:8001/compact",
    { status: 202, description: "Started. GET /status reports it under this number.", schema: v.object({ compaction: v.number() }) },
    { errorStatuses: [503, 507] },
  ),
  "GET /": describe("The node's web page", "localhost:8001", {
    description: "The page, or example commands for clients that do not accept HTML.",
    type: "text/html",
  }),
  "GET /client.js": describe("The client library for browsers", "localhost:8001/client.js", {
    description: "A module.",
    type: "text/javascript",
  }),
  "GET /client.d.ts": describe("The client library's types", "localhost:8001/client.d.ts", {
    description: "For TypeScript.",
    type: "text/plain",
  }),
};
