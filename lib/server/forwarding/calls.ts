/** The calls that a node makes on a holder, and their results. "Forwarding" in lib/README.md describes the protocol. */
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError, type ErrorCode } from "../../core/errors.ts";
import { CollectionError, type CollectionErrorReason } from "../../core/interface/collections.ts";
import type { FeedOutcome, FeedRequest } from "../../core/interface/feed.ts";
import type { RankResult, RankOptions, KvHolder, KvOperation } from "../../core/interface/kv.ts";
import type { PrimaryNode } from "../../core/interface/primary.ts";
import type { RemoteRangeOptions, RemoteReadOptions, RemoteWriteOptions } from "../../core/interface/remote.ts";
import type { SentEvent, SentListing, SentReceipt, SentSnapshot, SentValue, SentWhy } from "./values.ts";

export const FORWARD_PATH = "/peer/ring/forward";

/** The largest request and the largest response. */
export const MESSAGE_BYTES_MAX = 256 * 1024 * 1024;

/** How long a holder keeps a poll that it has nothing for. */
export const POLL_MS = 3_000;

/** Some partitions of a ring that has `total`. */
export interface Scope {
  readonly partitions: readonly Partition[];
  readonly total: number;
}

export interface ForwardedWriteOptions extends RemoteWriteOptions {
  /** Deletes ordinary keys that lie under an agreed prefix, which a holder otherwise refuses to touch. */
  readonly isLeftover?: boolean | undefined;
}

export type KeyCall =
  | { readonly method: "read"; readonly keys: readonly string[]; readonly options: RemoteReadOptions }
  | { readonly method: "write"; readonly operations: readonly KvOperation[]; readonly options: ForwardedWriteOptions }
  | {
      readonly method: "commands";
      readonly request: Uint8Array;
      readonly isWrite: boolean;
      readonly mayBlock: boolean;
      readonly hasScript: boolean;
    }
  | { readonly method: "hand-over"; readonly to: string | undefined }
  | { readonly method: "why"; readonly key: string }
  | { readonly method: "holders"; readonly key: string }
  | { readonly method: "list"; readonly scope: Scope; readonly options: RemoteRangeOptions }
  | { readonly method: "conflicts"; readonly scope: Scope; readonly options: RemoteRangeOptions }
  | { readonly method: "changes"; readonly scope: Scope; readonly request: FeedRequest }
  | { readonly method: "count"; readonly scope: Scope; readonly options: RankOptions };

export interface WatchCall {
  readonly method: "watch";
  readonly scope: Scope;
  readonly prefix: string;
}

/** A call that may take long runs as a task of a session. Its result, and a watch's events, come back through the session's polls. */
export type SessionCall =
  | { readonly method: "open" }
  | { readonly method: "begin"; readonly session: string; readonly task: number; readonly call: KeyCall | WatchCall }
  | { readonly method: "cancel"; readonly session: string; readonly task: number }
  | { readonly method: "poll"; readonly session: string };

/** Asks where the node serves clients. Peers may know it only by its `--peer-port` or `--peer-host`. */
export interface AddressCall {
  readonly method: "address";
}

/** The parts of the address for clients that differ from the address for peers. */
export interface ClientAddress {
  readonly hostname?: string | undefined;
  readonly port?: number | undefined;
}

export type Call = KeyCall | SessionCall | AddressCall;

interface Results {
  readonly read: SentSnapshot;
  readonly write: SentReceipt;
  readonly commands: Uint8Array;
  readonly "hand-over": PrimaryNode;
  readonly why: SentWhy;
  readonly holders: KvHolder[];
  readonly list: SentListing;
  readonly conflicts: SentListing;
  readonly changes: FeedOutcome<SentValue>[];
  readonly count: RankResult;
  readonly address: ClientAddress;
  readonly open: string;
  readonly begin: undefined;
  readonly cancel: undefined;
  readonly poll: readonly Notice[];
}

export type ResultOf<C extends Call> = Results[C["method"]];

export interface Request {
  /** The id of the node that is meant. Another one may have taken its address. */
  readonly to: string;
  readonly calls: readonly Call[];
}

/** A response has one outcome for each call. The code `elsewhere` means that the holder did nothing, whatever its reason. */
export interface CallOutcome {
  readonly result?: unknown;
  readonly error?: SentError;
}

export type Notice = { readonly task: number } & (
  | { readonly kind: "end"; readonly outcome: CallOutcome }
  | { readonly kind: "event"; readonly partition: Partition; readonly event: SentEvent }
  /** The holder no longer serves these partitions of a watch. */
  | { readonly kind: "moved"; readonly partitions: readonly Partition[] }
);

export interface SentError extends Pick<ConcordError, "message" | "operation" | "tokens" | "limit"> {
  readonly code: ErrorCode;
  readonly reason: CollectionErrorReason | undefined;
  readonly stored?: number;
}

export function sentError(error: ConcordError): SentError {
  const { code, message, operation, tokens, stored, limit } = error;
  return { code, message, operation, tokens, stored, limit, reason: error instanceof CollectionError ? error.reason : undefined };
}

/** Why a node refuses the calls that were meant for another. Peers match these words. */
export const WRONG_NODE = "another node has its address";

/** Returns the result, or throws the error. */
export function unwrap({ result, error }: CallOutcome): unknown {
  if (error === undefined) return result;
  const { code, message, operation, tokens, reason, limit, stored = tokens?.length ?? 0 } = error;
  const rebuilt = reason === undefined ? new ConcordError(code, message) : new CollectionError(reason, message);
  throw Object.assign(rebuilt, { operation, tokens, stored, limit });
}

export function isWrite(call: Call | WatchCall): boolean {
  if (call.method === "begin") return isWrite(call.call);
  return call.method === "write" || call.method === "hand-over" || (call.method === "commands" && call.isWrite);
}

/** Whether the call waits for other nodes or other clients. It would hold up the calls that share its request. */
export function mayWait(call: KeyCall): boolean {
  if (call.method === "read") return (call.options.copies ?? 1) > 1 || call.options.token !== undefined;
  if (call.method === "write") return (call.options.copies ?? 1) > 1;
  return call.method === "holders" || call.method === "hand-over" || (call.method === "commands" && call.mayBlock);
}

export function hasScript(call: Call): boolean {
  return call.method === "commands" && call.hasScript;
}
