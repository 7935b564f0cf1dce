/**
 * DELETE /v1/kv?prefix=: deletes all keys that begin with it, a thousand at a time, in the order of their bytes.
 *
 * After some seconds a request answers with a cursor, although there may be more: otherwise clients and proxies would give it up. What is
 * written meanwhile to keys that it has passed stays.
 */
import * as v from "valibot";
import { json } from "../../exchange/answer.ts";
import { handedOver } from "../../../../net/listener/pipelining.ts";
import { decodeCursor, encodeCursor, cursor as cursorSchema, PAGE_BYTES } from "../list.ts";
import { createOperation, type Operation, type OperationDeps } from "../operation.ts";
import * as schemas from "../schemas.ts";

/** Keys of one step: as many as one batch takes. */
const STEP_KEYS = 1_000;

/** Half of what a client, or the node's own deadline, waits for an answer. */
const TIME_MS = 4_000;

const answer = v.object({
  deleted: v.pipe(v.number(), v.description("How many keys this request has deleted.")),
  copies: v.pipe(v.number(), v.description("Nodes that are known to hold all of these deletions on their disks.")),
  cursor: v.optional(v.pipe(v.string(), v.description("There are more: send the same request with this cursor. Absent when it is done."))),
});

export function createRemoveMany({ kv, stopping }: OperationDeps): Operation {
  return createOperation({
    summary: "Deletes all keys with a prefix",
    description:
      `In steps of ${STEP_KEYS} keys, each of them durable as a whole. After ${TIME_MS / 1000} seconds it answers although there may be more, with a cursor to go on with. ` +
      "Sent again after a lost answer, it deletes what is left.",
    query: {
      prefix: v.pipe(
        v.string(),
        v.minLength(1, "one character or more: an empty one would be all keys"),
        v.description("Keys that begin with it are deleted."),
      ),
      cursor: v.optional(cursorSchema),
      w: v.optional(schemas.w, "1"),
    },
    headers: {},
    answers: { 200: { description: "Deleted.", content: { "application/json": answer } } },
    problems: [400, 503, 507],
    example: "curl -X DELETE 'localhost:8001/v1/kv?prefix=session/'",
    async handle({ query: { prefix, cursor, w }, outgoing }) {
      const scope = `delete ${prefix}`;
      const untilMs = performance.now() + TIME_MS;
      let after = cursor === undefined ? undefined : decodeCursor(cursor, scope);
      let deleted = 0;
      let copies = Infinity;
      do {
        const page = kv.list({ prefix, limit: STEP_KEYS, bytesMax: PAGE_BYTES, ...(after === undefined ? {} : { after }) });
        after = page.cursor;
        if (page.entries.length === 0) continue;
        const written = kv.write(
          page.entries.map(({ key }) => ({ key, value: undefined })),
          { copies: w },
        );
        const receipt = await (after === undefined ? handedOver(outgoing, written) : written);
        deleted += receipt.changed.filter(Boolean).length;
        copies = Math.min(copies, receipt.copies);
      } while (after !== undefined && performance.now() < untilMs && !stopping.aborted && !outgoing.closed);
      const next = after === undefined ? undefined : encodeCursor(after, scope);
      const text = JSON.stringify({ deleted, copies: copies === Infinity ? 1 : copies, cursor: next });
      return json(text);
    },
  });
}
