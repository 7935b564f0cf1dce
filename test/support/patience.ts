/** The time limit of all fixtures, and clients that have it. It only catches a hang: a busy machine is many times slower than an idle one. */
import { createClient as createLibraryClient } from "../../lib/client/sdk/client.ts";
import { connect as connectLibrary, type ConnectOptions } from "../../lib/client/sdk/connect.ts";

export const PATIENCE_MS = 120_000;

export const connect = ((target: string | ConnectOptions) =>
  connectLibrary({ timeoutMs: PATIENCE_MS, ...(typeof target === "string" ? { nodes: [target] } : target) })) as typeof connectLibrary;

export const createClient: typeof createLibraryClient = (options) => createLibraryClient({ timeoutMs: PATIENCE_MS, ...options });
