/** The `kvstore.KvStore` service: string values with versions and vector clocks. */
import { isUtf8 } from "node:buffer";
import type { ServiceImpl } from "@connectrpc/connect";
import { ConcordError, type ErrorCode } from "../../core/errors.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import type { Put } from "../../core/interface/operation.ts";
import { ReplyBudget } from "../../core/interface/reply-budget.ts";
import { validateJson } from "../../core/json/json.ts";
import { sizeOfReply } from "../commands/reply.ts";
import { isTurnOver, nextTurn } from "../../runtime/turns.ts";
import { bytesOf, textOf } from "../commands/values.ts";
import type { GrpcDeps } from "./deps.ts";
import type { KvStore } from "./generated/kvstore_pb.ts";
import { CALLER } from "./caller.ts";
import { clocksOf, timeNs } from "./vector-clock.ts";

const BYTES = "application/octet-stream";

/** Reported in the response's `error_message`. Other errors become a gRPC status, so that clients retry or try another node. */
const CLIENT_ERRORS: ReadonlySet<ErrorCode> = new Set(["invalid", "too-large", "condition-failed", "not-allowed"]);

/** How long the list of node names is cached. */
const NAMES_CACHE_MS = 1_000;

export function createKvStore({ kv, commands }: Pick<GrpcDeps, "kv" | "commands">): ServiceImpl<typeof KvStore> {
  const { keyspace } = commands.store;
  let names: readonly string[] = [];
  let namesUntilMs = -Infinity;
  const nodeNames = (): readonly string[] => {
    if (performance.now() < namesUntilMs) return names;
    const { name, peers } = kv.status();
    namesUntilMs = performance.now() + NAMES_CACHE_MS;
    return (names = [name, ...peers.map((peer) => peer.name).filter((one) => one !== "")]);
  };

  /** Text is stored as a JSON string, as in the base protocol, unless the key's merge policy needs parsed JSON. */
  const contentFor = (key: string, text: string, data: Uint8Array): Pick<Put, "value" | "contentType" | "validated"> => {
    if (data.length > 0) return { value: data, contentType: BYTES };
    const policy = commands.store.values.policyOf(key);
    const isJson = policy !== "latest" && policy !== "siblings" && policy !== "agreed" && validateJson(text).ok;
    return { value: Buffer.from(isJson ? text : JSON.stringify(text), "utf8"), contentType: "", validated: !isJson };
  };

  return {
    async put({ key, value, data }, { values }) {
      values.get(CALLER).authorize("write");
      if (data.length > 0 && value !== "") return { errorMessage: "set either value or data, not both" };
      try {
        await keyspace.write([{ kind: "put", key, ...contentFor(key, value, data) }], { client: values.get(CALLER).client });
        return { success: true };
      } catch (error) {
        if (error instanceof ConcordError && CLIENT_ERRORS.has(error.code)) return { errorMessage: error.message };
        throw error;
      }
    },

    async get({ key }, { values }) {
      const reader = await keyspace.reader([key], { withSiblings: true });
      if (isTurnOver()) await nextTurn();
      const resolved = reader.get(key);
      if (resolved === undefined) return { errorMessage: "key not found" };
      // A version is a whole value, which a client may write back.
      const stored = resolved.siblings === 1 || resolved.contested?.isPartial === true ? [resolved] : reader.siblings(key);
      const budget = new ReplyBudget();
      for (const version of stored) budget.spendOnValue(version);
      values.get(CALLER).willSend(sizeOfReply(stored.map(({ value }) => value)), "read");
      const clocks = clocksOf(stored, nodeNames());
      return {
        versions: stored.map((version, i) => {
          const entries = [...clocks[i]!].map(([nodeId, counter]) => ({ nodeId, counter }));
          return { ...contentOf(version), vectorClock: { entries }, timestamp: timeNs(version), writerNodeId: version.writer };
        }),
      };
    },
  };
}

function contentOf(version: KvValue): { readonly value: string } | { readonly data: Uint8Array } {
  const bytes = bytesOf(version);
  return isUtf8(bytes) ? { value: textOf(bytes) } : { data: bytes };
}
