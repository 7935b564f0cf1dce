/**
 * The client library: `import { connect } from "concord/client"`. It needs only `fetch`, so it runs in Node.js and in browsers.
 *
 *   const store = connect("http://localhost:8001");
 *   await store.put("hello", "world");
 */
import { withoutSecrets } from "../../core/secrets.ts";
import { checkOptionNames, CONNECT_OPTIONS, createConnection } from "./connection.ts";
import { ClientError } from "./error.ts";
import { goingToHolders } from "./holders.ts";
import { createNodes } from "./nodes.ts";
import { fetchOnce, isBrowser } from "./runtime.ts";
import type { Connection, ConnectOptions } from "./types.ts";
import { AS_JAVASCRIPT, AS_TEXT, WITH_STRINGS, type TextOrBytes } from "./value.ts";

export { ClientError } from "./error.ts";
export type { ClientErrorCode } from "./error.ts";
export type { SyncedOptions } from "./synced-options.ts";
export type { Fetch } from "./node-request.ts";
export type {
  ChangeOptions,
  KeyType,
  Member,
  MemberCalls,
  MemberChanges,
  MemberPage,
  MemberPageOptions,
  MembersChanged,
  MembersOptions,
} from "./member-types.ts";
export type {
  BatchOperation,
  BatchResult,
  Calls,
  CallOptions,
  Change,
  ConditionOptions,
  Conflict,
  ConflictCalls,
  Connection,
  ConnectOptions,
  CopiesOptions,
  Counted,
  CountOptions,
  DatabasesOptions,
  DeleteManyOptions,
  Entry,
  FolderOptions,
  Found,
  Incremented,
  IncrementOperation,
  IncrementOptions,
  InitialWatchOptions,
  KeyEvent,
  ListOptions,
  LiveWatch,
  LiveWatchOptions,
  Lock,
  LockOptions,
  ManyCalls,
  Mirror,
  MirrorOptions,
  NodeState,
  PartCalls,
  PartialOptions,
  PartOptions,
  PeerState,
  PutEntry,
  PutOptions,
  RangeOptions,
  ReadOptions,
  Receipt,
  Session,
  SessionState,
  Sibling,
  UpdateCalls,
  UpdateOptions,
  Watch,
  WatchOptions,
  WatchState,
  WriteOptions,
} from "./types.ts";
export type { TextOrBytes } from "./value.ts";

/** Longer than a node waits for its peers (5 s), but short enough that a call does not seem to hang. */
const TIMEOUT_MS = 10_000;

/** A sanity limit. A fully replicated cluster has only a few nodes. */
const NODES_MAX = 100;

/** Creates a client that passes JSON values as text. See {@link ConnectOptions.json}. */
export function connect(target: ConnectOptions & { readonly json: "text" }): Connection<Record<string, TextOrBytes>>;
/**
 * Creates a client from the base URL of one node, or from options that list several nodes for failover. Nothing is sent until the first
 * call. Throws a `ClientError` with the code `invalid` if an option is invalid.
 *
 * @example
 * const store = connect({ nodes: ["http://localhost:8001", "http://localhost:8002"] });
 * await store.put("hello", "world", { copies: 2 });
 */
export function connect<S = Record<string, unknown>>(target: string | ConnectOptions): Connection<S>;
export function connect(target: string | ConnectOptions): unknown {
  const options = typeof target === "string" ? { nodes: [target] } : target;
  checkOptionNames("connect", options, CONNECT_OPTIONS);
  const { nodes: addresses, token, timeoutMs = TIMEOUT_MS, json = "parsed", text = "bytes", direct = !isBrowser() } = options;
  if (addresses.length === 0 || addresses.length > NODES_MAX) {
    throw new ClientError("invalid", `expected 1 to ${NODES_MAX} nodes, got ${addresses.length}`);
  }
  if (!(timeoutMs > 0)) throw new ClientError("invalid", `timeoutMs must be greater than 0, got ${timeoutMs}`);
  if (token !== undefined && !/^[\x21-\x7e]+$/.test(token))
    throw new ClientError("invalid", "the token may only contain printable ASCII characters, without spaces");
  if (text !== "bytes" && text !== "string")
    throw new ClientError("invalid", `text must be "string" or "bytes", got ${JSON.stringify(text)}`);
  if (text === "string" && json === "text")
    throw new ClientError("invalid", 'with json: "text" every string is JSON, so it cannot be combined with text: "string"');
  const fetch = options.fetch ?? fetchOnce;
  const codec = json === "text" ? AS_TEXT : text === "string" ? WITH_STRINGS : AS_JAVASCRIPT;
  const transport = { fetch, token, timeoutMs };
  const nodes = { ...createNodes(addresses.map(parseBaseUrl), transport, codec), closeSignal: options.closeSignal };
  return createConnection(direct ? goingToHolders(nodes, transport) : nodes, options.database);
}

/** Validates a base URL and strips its trailing slash. */
function parseBaseUrl(address: string): string {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.search !== "" || url.hash !== "" || url.username !== "") {
    const shown = JSON.stringify(withoutSecrets(address));
    throw new ClientError("invalid", `${shown} is not the base URL of a node, such as http://localhost:8001`);
  }
  return url.origin + url.pathname.replace(/\/$/, "");
}
