/**
 * The client for programs: `import { connect } from "concord/client"`. Runs in Node and in browsers, on `fetch` alone, and depends on nothing.
 *
 *   const store = connect("http://localhost:8001");
 *   await store.put("hello", "world");
 */
import { createConnection } from "./connection.ts";
import { ClientError } from "./error.ts";
import { createNodes } from "./nodes.ts";
import type { Connection, ConnectOptions } from "./types.ts";
import { AS_JAVASCRIPT, AS_TEXT, type TextOrBytes } from "./value.ts";

export { ClientError } from "./error.ts";
export type { ClientErrorCode } from "./error.ts";
export type { Fetch } from "./exchange.ts";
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
  Entry,
  FolderOptions,
  Found,
  Incremented,
  IncrementOperation,
  IncrementOptions,
  ListOptions,
  LiveWatch,
  LiveWatchOptions,
  ManyCalls,
  Mirror,
  MirrorOptions,
  NodeState,
  PartCalls,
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
  Watch,
  WatchOptions,
  WatchState,
  WriteOptions,
} from "./types.ts";
export type { TextOrBytes } from "./value.ts";

/** What a person waits for before they think that it hangs, and longer than a node waits for others (5 s). */
const TIMEOUT_MS = 10_000;

/** A cluster where every node holds everything has a handful. */
const NODES_MAX = 100;

/** Throws ClientError `invalid`. Nothing is sent before the first call. */
export function connect(given: ConnectOptions & { readonly json: "text" }): Connection<Record<string, TextOrBytes>>;
export function connect<S = Record<string, unknown>>(given: string | ConnectOptions): Connection<S>;
export function connect(given: string | ConnectOptions): unknown {
  const options = typeof given === "string" ? { nodes: [given] } : given;
  const { nodes: addresses, token, timeoutMs = TIMEOUT_MS, json = "parsed" } = options;
  if (addresses.length === 0 || addresses.length > NODES_MAX) {
    throw new ClientError("invalid", `${addresses.length} nodes were given; 1 to ${NODES_MAX} are taken`);
  }
  if (!(timeoutMs > 0)) throw new ClientError("invalid", `the timeout is ${timeoutMs} ms; it is over 0`);
  if (token !== undefined && !/^[\x21-\x7e]+$/.test(token)) throw new ClientError("invalid", "the token holds what no header may hold");
  // Looked up at each call: a program may put another one in the place of the platform's.
  const fetch = options.fetch ?? ((input: string, init: RequestInit) => globalThis.fetch(input, init));
  const form = json === "text" ? AS_TEXT : AS_JAVASCRIPT;
  return createConnection(createNodes(addresses.map(baseOf), { fetch, token, timeoutMs }, form));
}

/** Without its last slash. */
function baseOf(address: string): string {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.search !== "" || url.hash !== "" || url.username !== "") {
    const shown = JSON.stringify(address.replace(/\/\/.*@/s, "//…@"));
    throw new ClientError("invalid", `${shown} is not the base URL of a node, such as http://localhost:8001`);
  }
  return url.origin + url.pathname.replace(/\/$/, "");
}
