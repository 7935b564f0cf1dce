/** Reads and changes the members of collections, through /v1/collections. */
import { isMissing } from "./calls.ts";
import { ClientError } from "./error.ts";
import { parseJsonReply } from "./node-request.ts";
import type { Member, MemberCalls, MemberPage, MembersChanged } from "./member-types.ts";
import type { Nodes } from "./nodes.ts";
import type { Order } from "./order.ts";
import { encodeKey, jsonOf, queryOf } from "./value.ts";

const PAGE_MEMBERS = 1_000;

/** JSON has no infinity, and the API counts in seconds. */
interface WireMember extends Omit<Member, "score" | "expiresInMs"> {
  readonly score?: number | string | undefined;
  readonly expiresIn?: number | undefined;
}

interface WirePage extends Pick<MemberPage, "type" | "count" | "cursor" | "etag" | "token"> {
  readonly members: readonly WireMember[];
  readonly siblings?: number;
  readonly expiresIn?: number;
}

export function createMemberCalls(nodes: Nodes, order: Order): MemberCalls {
  const memberPage: MemberCalls["memberPage"] = async (key, { limit, cursor: after, reverse, match, signal } = {}) => {
    const path = `/v1/collections/${encodeKey(key)}${queryOf({ limit, cursor: after, reverse, match })}`;
    const reply = await order.run([key], "read", signal, () =>
      nodes.request({ kind: "read", request: { method: "GET", path, signal, accepted: [200, 404] } }),
    );
    if (isMissing(reply)) return undefined;
    const { type, count, members, cursor, etag, token, siblings = 1, expiresIn } = parseJsonReply(reply) as WirePage;
    return { type, count, members: members.map(fromWire), cursor, etag, token, siblings, expiresInMs: expiresIn && expiresIn * 1000 };
  };
  return {
    memberPage,
    async *members(key, options = {}) {
      let cursor: string | undefined;
      do {
        const page = await memberPage(key, { ...options, limit: PAGE_MEMBERS, cursor });
        if (page?.type === "string" || page?.type === "counter")
          throw new ClientError("wrong-type", `${JSON.stringify(key)} holds a ${page.type}, which has no members`);
        yield* page?.members ?? [];
        cursor = page?.cursor;
      } while (cursor !== undefined);
    },
    async changeMembers(key, changes, { copies = 1, signal } = {}) {
      const path = `/v1/collections/${encodeKey(key)}${queryOf({ w: copies })}`;
      const body = jsonOf({ ...changes, set: changes.set?.map(toWire) });
      const request = { method: "POST", path, headers: { "content-type": "application/json" }, body, signal, accepted: [200] } as const;
      const reply = await order.run([key], "other", signal, () => nodes.request({ kind: "write", request, waitsForCopies: copies > 1 }));
      const { count, added, removed, ids } = parseJsonReply(reply) as MembersChanged;
      return { count, added, removed, ...(ids && { ids }) };
    },
  };
}

function fromWire({ score, expiresIn, ...texts }: WireMember): Member {
  if (score !== undefined) return { ...texts, score: Number(String(score).replace("inf", "Infinity")) };
  return expiresIn === undefined ? texts : { ...texts, expiresInMs: expiresIn * 1000 };
}

function toWire({ score, expiresInMs, ...texts }: Member): WireMember {
  const named = score === undefined || Number.isFinite(score) ? score : String(score).replace("Infinity", "inf");
  return { ...texts, score: named, expiresIn: expiresInMs && expiresInMs / 1000 };
}
