/** The time limit of all fixtures, and clients that have it. It only catches a hang: a busy machine is many times slower than an idle one. */
import {
  createClient as createLibraryClient,
  type Client as LibraryClient,
  type ClientOptions,
  type JsonValue,
} from "../../lib/client/sdk/client.ts";
import { connect as connectLibrary, type ConnectOptions } from "../../lib/client/sdk/connect.ts";

export const PATIENCE_MS = 120_000;

export const connect = ((target: string | ConnectOptions) =>
  connectLibrary({ timeoutMs: PATIENCE_MS, ...(typeof target === "string" ? { nodes: [target] } : target) })) as typeof connectLibrary;

export interface Client extends LibraryClient {
  get(key: string): Promise<JsonValue | undefined>;
  put(key: string, value: JsonValue): Promise<JsonValue>;
  hash(): Promise<string>;
}

/** The client of the commands, with parsed values. */
export function createClient(options: ClientOptions): Client {
  const client = createLibraryClient({ timeoutMs: PATIENCE_MS, ...options });
  return {
    ...client,
    get: (key) => client.read(key).then((found) => found && (JSON.parse(found.text) as JsonValue)),
    put: (key, value) => client.putText(key, JSON.stringify(value)),
    hash: async () => (JSON.parse((await client.request("GET", "/store/hash")).text) as { readonly hash: string }).hash,
  };
}
