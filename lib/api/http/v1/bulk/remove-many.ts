/**
 * DELETE /v1/kv?prefix=: deletes all keys with the prefix, a thousand at a time, in byte order.
 *
 * After a few seconds it responds with a cursor, so that clients and proxies do not time out. Concurrent writes to keys that it has already
 * passed are kept.
 */
import { setImmediate } from "node:timers/promises";
import * as v from "valibot";
import { ConcordError } from "../../../../core/errors.ts";
import { json } from "../../io/response.ts";
import { submitWrite } from "../../io/submit-write.ts";
import { BulkWrite, withStored } from "../../../../core/routing/bulk-write.ts";
import { errorOfSplitWrite } from "../../../../core/routing/spread.ts";
import { decodeCursor, encodeCursor, cursor as cursorSchema, PAGE_BYTES } from "../list.ts";
import { createOperation, type Operation, type OperationDeps } from "../operation.ts";
import * as schemas from "../schemas.ts";
import { db, storedKey } from "../types/databases.ts";

/** The size of the largest batch. */
const STEP_KEYS = 1_000;

/** About half of the timeouts of the client and the listener. */
const TIME_MS = 4_000;

const responseSchema = v.object({
  deleted: v.pipe(v.number(), v.description("How many keys this request has deleted.")),
  copies: v.pipe(v.number(), v.description("Nodes that are known to have stored all of these deletions.")),
  cursor: v.optional(v.pipe(v.string(), v.description("Repeat the request with this cursor to delete the rest. Absent when done."))),
});

export function createRemoveMany({ keyspace, commands, stopping }: OperationDeps): Operation {
  return createOperation({
    summary: "Deletes all keys with a prefix",
    description:
      `Deletes in atomic steps of ${STEP_KEYS} keys. After ${TIME_MS / 1000} seconds it responds with a cursor from which to continue. ` +
      "A retry after a lost response deletes what is left.",
    query: {
      db,
      prefix: v.pipe(
        v.string(),
        v.minLength(1, "one character or more: an empty prefix would delete all keys"),
        v.description("Keys that begin with it are deleted."),
      ),
      cursor: v.optional(cursorSchema),
      w: v.optional(schemas.w, "1"),
    },
    headers: {},
    responses: { 200: { description: "Deleted.", content: { "application/json": responseSchema } } },
    errorStatuses: [400, 503, 504, 507],
    example: "curl -X DELETE 'localhost:8001/v1/kv?prefix=session/'",
    async handle(c, { query: { cursor, w, ...query } }) {
      const prefix = storedKey(query.db, query.prefix);
      const scope = `delete ${prefix}`;
      const untilMs = performance.now() + TIME_MS;
      let after = cursor === undefined ? undefined : decodeCursor(cursor, scope);
      let deleted = 0;
      const bulk = new BulkWrite();
      // This node may lack keys that a quorum holds.
      let isCaughtUp =
        w === 1 ||
        keyspace.isOneServer ||
        !keyspace.sources.covering(prefix).includes(keyspace.sources.local) ||
        (await keyspace.kv.catchUp(w));
      const onTooFew = (): void => {
        isCaughtUp = false;
      };
      const nextPage = keyspace.pager({
        prefix,
        more: w === 1 ? [] : keyspace.sources.routersFor(prefix).flatMap((router) => router.quorumList?.(prefix, w, onTooFew) ?? []),
        limit: STEP_KEYS,
        bytesMax: PAGE_BYTES,
        omitsMembers: true,
        includesHidden: true,
        ...(after === undefined ? {} : { after }),
      });
      const deletion = { client: c.env.client, kind: "prefix", scope: query.prefix, database: query.db } as const;
      try {
        do {
          const page = await nextPage();
          after = page.cursor;
          if (page.entries.length === 0) continue;
          const deletes = page.entries.map(({ key }) => ({ kind: "delete", key }) as const);
          const receipt = await bulk.add(deletes.length, w, (copies) =>
            after === undefined
              ? submitWrite(keyspace, c.env, deletes, { copies, isLoose: true })
              : keyspace.write(deletes, { copies, isLoose: true, client: c.env.client }),
          );
          deleted += receipt?.changed.filter(Boolean).length ?? deletes.length;
        } while (
          after !== undefined &&
          // An error has no cursor, so after a shortfall this request must delete the rest.
          (performance.now() < untilMs || bulk.shortfall !== undefined || !isCaughtUp) &&
          !stopping.aborted &&
          !c.env.outgoing.closed &&
          (await setImmediate(true))
        );
        if (after !== undefined && (bulk.shortfall !== undefined || !isCaughtUp)) stopping.throwIfAborted();
      } catch (error) {
        commands.onBulkDeletion?.({ ...deletion, keys: bulk.stored });
        const words = `${bulk.stored} keys are deleted, and others may remain`;
        // `unavailable` would tell the client that nothing was deleted.
        if (error instanceof ConcordError && error.code === "unavailable") throw errorOfSplitWrite([error], bulk.stored, words);
        throw withStored(error, bulk.stored, words);
      }
      commands.onBulkDeletion?.({ ...deletion, keys: deleted, mayContinue: after !== undefined });
      if (bulk.shortfall !== undefined) throw withStored(bulk.shortfall, bulk.stored, `all ${bulk.stored} keys are deleted`);
      if (!isCaughtUp)
        throw new ConcordError("too-few-copies", `${deleted} keys are deleted, but this node could not list the keys of ${w} nodes`);
      const next = after === undefined ? undefined : encodeCursor(after, scope);
      return json(c, { deleted, copies: bulk.copies, cursor: next });
    },
  });
}
