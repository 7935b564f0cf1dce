/** `kvstore.KvStore`: texts under keys, with their versions and vector clocks. */
import { isUtf8 } from "node:buffer";
import type { ServiceImpl } from "@connectrpc/connect";
import { ConcordError, type ErrorCode } from "../../core/errors.ts";
import type { KvOperation, KvValue } from "../../core/interface/kv.ts";
import { validateJson } from "../../core/json/json.ts";
import { bytesOf } from "../commands/values.ts";
import type { GrpcDeps } from "./deps.ts";
import type { KvStore } from "./generated/kvstore_pb.ts";
import { CALLER } from "./caller.ts";
import { clocksOf, timeNs } from "./vector-clock.ts";

const BYTES = "application/octet-stream";

/** The client is at fault, and finds it in the answer. All else is a status of gRPC, so that clients try again, or elsewhere. */
const ANSWERED: ReadonlySet<ErrorCode> = new Set(["invalid", "too-large", "condition-failed", "not-allowed"]);

/** So long the names of the nodes are not asked for again. */
const NAMES_MS = 1_000;

export function createKvStore({ kv, commands }: Pick<GrpcDeps, "kv" | "commands">): ServiceImpl<typeof KvStore> {
  let names: readonly string[] = [];
  let namesUntilMs = -Infinity;
  const nodeNames = (): readonly string[] => {
    if (performance.now() < namesUntilMs) return names;
    const { name, peers } = kv.status();
    namesUntilMs = performance.now() + NAMES_MS;
    return (names = [name, ...peers.map((peer) => peer.name).filter((one) => one !== "")]);
  };

  /** As the base protocol stores a text, or what the key's merge policy takes. */
  const contentFor = (key: string, text: string, data: Uint8Array): Pick<KvOperation, "value" | "contentType" | "validated"> => {
    if (data.length > 0) return { value: data, contentType: BYTES };
    const policy = commands.store.values.policyOf(key);
    const isJson = policy !== "latest" && policy !== "siblings" && validateJson(text).ok;
    return { value: Buffer.from(isJson ? text : JSON.stringify(text), "utf8"), contentType: "", validated: !isJson };
  };

  return {
    async put({ key, value, data }, { values }) {
      values.get(CALLER).mustBeAllowed("write");
      if (data.length > 0 && value !== "") return { errorMessage: "a value is a text or data, not both" };
      try {
        await kv.write([{ key, ...contentFor(key, value, data) }]);
        return { success: true };
      } catch (error) {
        if (error instanceof ConcordError && ANSWERED.has(error.code)) return { errorMessage: error.message };
        throw error;
      }
    },

    get({ key }, { values }) {
      const shown = kv.get(key);
      if (shown === undefined) return { errorMessage: "key not found" };
      // What was made of several values has seen them all.
      const held = shown.rule === "latest" || shown.rule === "siblings" ? kv.siblings(key) : [shown];
      const clocks = clocksOf(held, nodeNames());
      return {
        versions: held.map((version, i) => {
          values.get(CALLER).willSend(version.value);
          const entries = [...clocks[i]!].map(([nodeId, counter]) => ({ nodeId, counter }));
          return { ...contentOf(version), vectorClock: { entries }, timestamp: timeNs(version), writerNodeId: version.writer };
        }),
      };
    },
  };
}

function contentOf(version: KvValue): { readonly value: string } | { readonly data: Uint8Array } {
  const bytes = bytesOf(version);
  return isUtf8(bytes) ? { value: Buffer.from(bytes).toString("utf8") } : { data: bytes };
}
