/** GET and POST /v1/collections/<key>: reads the members of a hash, set, sorted set, list or stream in pages, and changes some of them. */
import * as v from "valibot";
import { COLLECTION_TYPES } from "../../../../core/interface/collections.ts";
import { isInEtcd } from "../../../../core/interface/remote.ts";
import { validateJson } from "../../../../core/json/json.ts";
import {
  CHANGE_MEMBERS,
  READ_MEMBERS,
  type ChangeRequest,
  type ChangeResult,
  type MemberPage,
  type PageRequest,
} from "../../../commands/collections/member-requests.ts";
import { runRouted, type Command, type CommandContext } from "../../../commands/command.ts";
import { CommandError } from "../../../commands/reply.ts";
import { WAIT_AT_HOLDER } from "../../../commands/routing/copies.ts";
import { HttpError, PROBLEM_KINDS, type ProblemName } from "../../../../net/http/errors.ts";
import { json } from "../../io/response.ts";
import { checkKey, expiresIn } from "../../io/value.ts";
import { etagOf } from "../conditions.ts";
import { cursor, decodeCursor, encodeCursor } from "../list.ts";
import { createOperation, parse, type Operation, type OperationDeps } from "../operation.ts";
import { contestedMembers } from "../read.ts";
import * as schemas from "../schemas.ts";
import { db, storedKey } from "./databases.ts";

/** As in a batch. */
const CHANGES_MAX = 1_000;

/** As long as any other write waits for its copies. */
const COPIES_TIMEOUT_MS = 5_000;

const text = v.string("a string");
const score = v.union([v.pipe(v.number(), v.finite()), v.picklist(["inf", "-inf"])], 'a number, "inf" or "-inf"');
const seconds = v.pipe(v.number(), v.gtValue(0, "more than 0 seconds"), v.description("Seconds until the field expires."));
const recordId = v.pipe(text, v.regex(/^\d{1,20}-\d{1,20}$/, "a record's id, such as 1700000000000-0"));
const fields = v.pipe(
  v.array(text),
  v.check(({ length }) => length > 0 && length % 2 === 0, "names and values in turn, at least one pair"),
  v.description("A record's names and values, in turn."),
);
const format = v.optional(
  v.pipe(v.picklist(["string", "json"]), v.description("The value, or a set's element, is a JSON string, or the text of other JSON.")),
);
const expiresWith = v.optional(v.pipe(text, v.description("Keeps the deadline that this field has before the change.")));
const expect = v.optional(
  v.pipe(
    v.array(v.strictObject({ member: text, etag: v.optional(text) })),
    v.maxLength(CHANGES_MAX),
    v.description("Responds with 412 unless these members, by name or id, have these ETags. One without an ETag must be missing."),
  ),
);
const field = v.pipe(
  v.strictObject({ name: text, value: text, format, expiresIn: v.optional(seconds), expiresWith }),
  v.check((one) => one.expiresIn === undefined || one.expiresWith === undefined, "either expiresIn or expiresWith"),
);

function changeOf<const Type extends string, Member extends v.GenericSchema>(type: Type, member: Member, name: v.GenericSchema<string>) {
  return { type: v.literal(type), set: v.optional(v.array(member), []), remove: v.optional(v.array(name), []) };
}

const changeBody = v.variant(
  "type",
  [
    v.strictObject({ ...changeOf("hash", field, text), expect }),
    v.strictObject({ ...changeOf("set", v.strictObject({ name: text, format }), text), expect }),
    v.strictObject({ ...changeOf("zset", v.strictObject({ name: text, score }), text), expect }),
    v.strictObject({
      ...changeOf("list", v.strictObject({ id: v.optional(text), value: text, format }), text),
      expect,
      end: v.optional(v.picklist(["left", "right"]), "right"),
    }),
    v.strictObject(changeOf("stream", v.strictObject({ id: v.optional(recordId), fields }), recordId)),
  ],
  `the type is one of ${COLLECTION_TYPES.join(", ")}`,
);

const group = v.object({ name: text, consumers: v.number(), pending: v.number(), lastDeliveredId: text, lag: v.nullable(v.number()) });

const page = v.object({
  key: v.string(),
  type: schemas.keyType,
  count: v.pipe(v.number(), v.description("How many members the key has in all.")),
  members: v.pipe(
    v.array(v.partial(v.object({ name: text, id: text, value: text, score, fields, expiresIn: seconds, format, etag: text }))),
    v.description("A hash has name and value, a set name, a zset name and score, a list id and value, and a stream id and fields."),
  ),
  examined: v.optional(v.pipe(v.number(), v.description("With match: how many members this request has compared with it."))),
  cursor: v.optional(v.pipe(v.string(), v.description("Requests the next page, from any node; absent on the last one."))),
  etag: v.string(),
  token: v.string(),
  siblings: v.optional(v.number()),
  contested: contestedMembers.contested,
  expiresIn: v.optional(v.number()),
  cardinality: v.optional(v.pipe(v.number(), v.description("With details: a HyperLogLog's count, as from PFCOUNT."))),
  groups: v.optional(v.pipe(v.array(group), v.description("With details: a stream's consumer groups, as from XINFO GROUPS."))),
});

const receipt = v.object({
  key: v.string(),
  type: v.picklist(COLLECTION_TYPES),
  count: v.pipe(v.number(), v.description("How many members the key has now.")),
  added: v.pipe(v.number(), v.description("How many of the members in set are new.")),
  removed: v.number(),
  ids: v.optional(v.pipe(v.array(v.string()), v.description("The ids of a stream's new records."))),
});

export function createReadMembers({ commands }: OperationDeps): Operation {
  return createOperation({
    summary: "Reads a page of a collection",
    description:
      "A hash or a set is ordered by name, a sorted set by score, and a list or a stream as it is stored. The cost of a page depends neither on the " +
      "size of the collection nor on the page's position. A string or a counter has no members, so this route tells the type of any key. " +
      "Bytes that are not UTF-8 are shown as U+FDD0, base64: and their base64.",
    query: {
      db,
      limit: v.optional(schemas.limit, String(schemas.LIMIT_DEFAULT)),
      cursor: v.optional(cursor),
      reverse: v.optional(schemas.flag("Starts at the far end."), "false"),
      match: v.optional(
        schemas.pattern("Only members whose name matches, in the order of names; in a list the value, and in a stream the id."),
      ),
      member: v.optional(v.pipe(text, v.description("Only the member with this name, or the list element with this id."))),
      details: v.optional(schemas.flag("Adds each member's etag and format, a HyperLogLog's count, or a stream's groups."), "false"),
    },
    headers: {},
    responses: { 200: { description: "A page. Even if it is short, follow the cursor.", content: { "application/json": page } } },
    errorStatuses: [400, 404, 503],
    example: "curl 'localhost:8001/v1/collections/scores?limit=10&reverse'",
    async handle(c, { key, query }) {
      const { limit, reverse, details, member } = query;
      const stored = storedKey(query.db, key);
      const match = query.match?.pattern;
      const scope = JSON.stringify(["members", stored, reverse, match]);
      const request: PageRequest = { limit, reverse, match, details, member, after: query.cursor && decodeCursor(query.cursor, scope) };
      const found = await run<MemberPage | null>(commands, READ_MEMBERS, stored, request);
      if (found === null) throw new HttpError(404, `${JSON.stringify(key)} does not exist`, { kind: "key-not-found" });
      const { type, count, members, examined, next, tag, token, siblings, contested, cardinality, groups } = found;
      const about = { etag: etagOf(tag), token, siblings: siblings > 1 ? siblings : undefined, contested, expiresIn: expiresIn(found) };
      return json(c, { key, type, count, members, examined, cursor: next && encodeCursor(next, scope), ...about, cardinality, groups });
    },
  });
}

export function createChangeMembers({ commands, bodies, members }: OperationDeps): Operation {
  return createOperation({
    summary: "Adds, changes and removes members",
    description:
      `Applies up to ${CHANGES_MAX} changes atomically, removals first. It creates a missing key, keeps its TTL, and never changes its type. remove takes ` +
      "names, or the ids of a list or a stream. In a list, a member with an id replaces that element, and any other is pushed. In a stream, set appends.",
    query: { db, w: v.optional(schemas.w, "1") },
    headers: {},
    body: { "application/json": changeBody },
    responses: { 200: { description: "Stored on the requested number of nodes.", content: { "application/json": receipt } } },
    errorStatuses: [400, 409, 412, 413, 503, 504, 507],
    example: `curl localhost:8001/v1/collections/scores -d '{"type":"zset","set":[{"name":"ada","score":7}]}'`,
    async handle(c, { key, query }) {
      const request = requestIn(await bodies.text(c));
      const stored = storedKey(query.db, key);
      const nodes = members.list().members.length;
      // etcd has stored a write on a majority when it answers.
      const copies = isInEtcd(commands.keyspace.sources.of(stored)) ? 1 : query.w;
      if (copies > nodes) throw new HttpError(400, `w is ${copies}, but this node knows of only ${nodes}`, { field: "w" });
      const isEdit = request.expect !== undefined || request.set.some((member) => "format" in member || "expiresWith" in member);
      // An edit, a removal, or a change of a list's element acts on the members that the holder has. The check merges them from a quorum.
      if (copies > 1 && (isEdit || request.remove.length > 0 || (request.type === "list" && request.set.some((member) => "id" in member))))
        await commands.keyspace.write([{ kind: "check", key: stored }], { copies, client: c.env.client });
      const sinceMs = performance.now();
      const result = await run<ChangeResult>({ ...commands, client: c.env.client }, CHANGE_MEMBERS, stored, request);
      if (copies > 1) await awaitCopies(commands, stored, copies, sinceMs);
      return json(c, { key, type: request.type, ...result });
    },
  });
}

/** Throws HttpError. */
function requestIn(body: string): ChangeRequest {
  const hint = 'Such as {"type":"hash","set":[{"name":"a","value":"1"}],"remove":["b"]}.';
  const checked = validateJson(body);
  if (!checked.ok) throw new HttpError(400, `the body is not JSON: ${checked.problem}`, { field: "body", hint });
  const request = parse(changeBody, JSON.parse(checked.text), (path) => ({ field: path.replace(/\.(\d+)/g, "[$1]") || "body", hint }));
  const count = request.set.length + request.remove.length;
  if (count > 0 && count <= CHANGES_MAX) return request;
  throw new HttpError(count === 0 ? 400 : 413, `${count} changes; a request must have 1 to ${CHANGES_MAX}`, { field: "body", hint });
}

async function run<Result>(commands: CommandContext, command: Command, key: string, request: object): Promise<Result> {
  checkKey(key);
  try {
    return JSON.parse((await runRouted(commands, command, [Buffer.from(key), Buffer.from(JSON.stringify(request))])) as string) as Result;
  } catch (error) {
    throw error instanceof CommandError ? problemOf(error) : error;
  }
}

/** The first word of the message is the kind of problem, or a Redis error prefix. */
function problemOf({ message }: CommandError): HttpError {
  const word = message.slice(0, message.indexOf(" "));
  const kind = Object.hasOwn(PROBLEM_KINDS, word) ? (word as ProblemName) : "invalid";
  return new HttpError(PROBLEM_KINDS[kind].status, message.slice(word.length + 1), { kind });
}

/** Whatever goes wrong here, the change is stored, so the error must not invite a client to repeat it. */
async function awaitCopies(commands: CommandContext, key: string, copies: number, sinceMs: number): Promise<void> {
  const args = [key, copies - 1, COPIES_TIMEOUT_MS, Math.ceil(performance.now() - sinceMs)].map((arg) => Buffer.from(String(arg)));
  const client = { ...commands.client, signal: AbortSignal.timeout(2 * COPIES_TIMEOUT_MS) };
  const wait = async () => runRouted({ ...commands, client }, WAIT_AT_HOLDER, args);
  const confirmed = 1 + ((await wait().catch(() => 0)) as number);
  if (confirmed >= copies) return;
  const hint = "The change is not rolled back, and reaches the other nodes later. Repeating a push or an append would add it twice.";
  throw new HttpError(503, `the change is stored, but only ${confirmed} of ${copies} nodes have confirmed it`, {
    kind: "too-few-copies",
    hint,
  });
}
