/**
 * PUT and DELETE /v1/locks/<key>: acquire, renew and release a lock. A lock is a key with a TTL whose value names its holder. Each request
 * can be repeated on any node, so a client recovers from an unknown outcome by sending it again.
 */
import * as v from "valibot";
import { splitDatabase } from "../../../core/data/reserved-keys.ts";
import { FENCE_TICKS } from "../../../core/data/time.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { KvValue } from "../../../core/interface/kv.ts";
import { isInEtcd, type Source } from "../../../core/interface/remote.ts";
import type { Requester } from "../../../core/interface/requester.ts";
import { followMoves } from "../../../core/routing/spread.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { json } from "../io/response.ts";
import { isLargeCollection } from "../io/parts.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { db, storedKey } from "./types/databases.ts";

const holder = v.pipe(
  v.string(),
  v.regex(/^[\w.:@-]{1,200}$/, "1 to 200 letters, digits or any of _.:@-"),
  v.description("An id that the client makes up for this use of the lock, such as a UUID."),
);

const fence = v.pipe(
  v.string(),
  v.regex(/^[1-9]\d{0,15}$/, "the fencing number that acquiring returned"),
  v.description("Makes the request a renewal: it fails unless the lock has been held without a break since it got this number."),
  v.transform(Number),
);

const acquired = v.object({
  key: v.string(),
  fence: v.pipe(v.number(), v.description("The fencing number. It is greater for each later holder of the lock, and renewal keeps it.")),
});

export function createLocks(deps: OperationDeps): { readonly lock: Operation; readonly unlock: Operation } {
  return {
    lock: createOperation({
      summary: "Acquires or renews a lock",
      description:
        "412 if the lock has another holder. On a cluster without --voters or --primary the key must be under an agreed prefix. Safe to repeat.",
      query: { db, holder, ttl: schemas.ttl, fence: v.optional(fence) },
      headers: {},
      responses: {
        200: { description: "Held for at least ttl seconds after the request was sent.", content: { "application/json": acquired } },
      },
      errorStatuses: [400, 412, 503, 504, 507],
      example: "curl -X PUT 'localhost:8001/v1/locks/lock:report?holder=ada&ttl=30'",
      async handle(c, { key, query }) {
        const stored = storedKey(query.db, key);
        const attempt = () => acquire(storeOf(deps, stored), stored, query, c.env.client);
        return json(c, { key, fence: await deps.keyspace.admitting(c.env.client, () => retrying(attempt)) });
      },
    }),
    unlock: createOperation({
      summary: "Releases a lock",
      description: "Changes nothing unless this holder has the lock. Safe to repeat.",
      query: { db, holder },
      headers: {},
      responses: {
        200: {
          description: "Not held by this holder now.",
          content: { "application/json": v.object({ key: v.string(), released: v.boolean() }) },
        },
      },
      errorStatuses: [400, 503, 504],
      example: "curl -X DELETE 'localhost:8001/v1/locks/lock:report?holder=ada'",
      async handle(c, { key, query }) {
        const stored = storedKey(query.db, key);
        const attempt = () => release(storeOf(deps, stored), stored, query.holder, c.env.client);
        return json(c, { key, released: await deps.keyspace.admitting(c.env.client, () => retrying(attempt)) });
      },
    }),
  };
}

/** Throws HttpError if two nodes could both grant this lock. With a primary that takes a network split without voters. */
function storeOf({ keyspace, members, policies }: OperationDeps, stored: string): Source {
  const source = keyspace.sources.of(stored);
  if (isInEtcd(source) || keyspace.isOneServer || members.list().members.length <= 1) return source;
  const { key } = splitDatabase(stored);
  const agreed = policies.rules.find(({ policy }) => policy === "agreed")?.prefix;
  const flags = `start all nodes with --agree --merge='${/^.*?[:/]/.exec(key)?.[0] ?? key}=agreed'`;
  const remedy = agreed === undefined ? flags : `name it ${JSON.stringify(agreed + key)}, or ${flags}`;
  throw new HttpError(
    400,
    `${JSON.stringify(key)} is not an agreed key, so two nodes could both grant this lock: ${remedy}. With --voters, any key can be a lock`,
  );
}

interface Claim {
  readonly holder: string;
  readonly ttl: number;
  readonly fence: number | undefined;
}

async function acquire(kv: Source, key: string, claim: Claim, client: Requester): Promise<number> {
  const [current] = (await kv.read([key])).values;
  const held = current && lockIn(current);
  const isMine = held !== undefined && held.holder === claim.holder;
  if (claim.fence !== undefined && !(isMine && held.fence === claim.fence))
    throw new HttpError(412, `${nameOf(key)} has expired or was removed`);
  if (held !== undefined && !isMine) throw new HttpError(412, whyTaken(key, held.holder, current!));
  const condition = current === undefined ? ({ kind: "absent" } as const) : ({ kind: "matching", tags: [current.tag] } as const);
  const value = Buffer.from(JSON.stringify({ holder: claim.holder, fence: held?.fence }));
  const [written] = (await kv.write([{ kind: "put", key, value, ttlMs: claim.ttl, condition }], { withValues: true, client })).values!;
  const now = written && lockIn(written);
  if (now?.holder === claim.holder) return now.fence;
  throw new HttpError(412, `${nameOf(key)} expired while it was written; use a longer ttl`);
}

function nameOf(stored: string): string {
  return `the lock ${JSON.stringify(splitDatabase(stored).key)}`;
}

function whyTaken(key: string, by: string | undefined, { expiresInMs }: KvValue): string {
  const taken = `${nameOf(key)} is held by ${by ?? "another client"}`;
  if (expiresInMs !== undefined) return `${taken}, and expires in ${Math.ceil(expiresInMs / 1000)} s unless it is renewed`;
  return `${taken}, and never expires: if nobody uses the key, remove it with concord del`;
}

async function release(kv: Source, key: string, by: string, client: Requester): Promise<boolean> {
  const [current] = (await kv.read([key])).values;
  if (current === undefined || lockIn(current).holder !== by) return false;
  await kv.write([{ kind: "delete", key, condition: { kind: "matching", tags: [current.tag] } }], { client });
  return true;
}

const ATTEMPTS_MAX = 32;

/** The key changed between the read and the write. The next read shows who changed it. */
async function retrying<T>(attempt: () => Promise<T>): Promise<T> {
  for (let attempts = 0; attempts < ATTEMPTS_MAX; attempts++) {
    try {
      return await followMoves(async () => attempt());
    } catch (error) {
      if (!(error instanceof ConcordError && error.code === "condition-failed")) throw error;
    }
  }
  // Not 412, which tells a holder that it has lost the lock.
  throw new ConcordError("overloaded", `the lock's key changed during each of ${ATTEMPTS_MAX} attempts; send the request again`);
}

/**
 * The fencing number is the revision of the write that acquired the lock, which a renewal copies into the value. Without etcd it is
 * the write's timestamp, which only grows on a lone node and with voters.
 */
function lockIn(held: KvValue): {
  readonly holder: string | undefined;
  readonly fence: number;
} {
  const { dot, token, writtenMs, writtenTick = 0 } = held;
  const head = isLargeCollection(held) ? "" : Buffer.from(held.value.subarray(0, 256)).toString();
  const [, by, kept] = /^\{"holder":"([^"]+)"(?:,"fence":(\d+))?\}$/.exec(head) ?? [];
  const own = token.startsWith("agreed.") ? Number(dot.split(":")[1]) : writtenMs * FENCE_TICKS + Math.min(writtenTick, FENCE_TICKS - 1);
  return { holder: by, fence: kept === undefined ? own : Number(kept) };
}
