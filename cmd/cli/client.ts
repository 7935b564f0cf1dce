/** Shared by all commands that connect to a node: the flags for its URL, token and CA, and advice for connection errors. */
import { createClient, type Client } from "../../lib/client/sdk/client.ts";
import { DATABASES } from "../../lib/core/data/reserved-keys.ts";
import { tlsCureFor } from "../../lib/net/auth/tls-reason.ts";
import { clientFailure, Failure, usageFailure } from "./exit.ts";
import { readNodeUrl, readPeerUrls } from "./settings.ts";
import { ClientError } from "../../lib/client/sdk/error.ts";
import { connectionCodeOf } from "../../lib/client/sdk/http.ts";

export const CLIENT_FLAGS = {
  node: {
    type: "string",
    valueHint: "http://127.0.0.1:8001",
    default: "http://127.0.0.1:8001",
    description: "The node to connect to.",
  },
  "token-file": { type: "string", valueHint: "FILE", isPath: true, description: "File with the access token. The first one is used." },
  "tls-ca": {
    type: "string",
    valueHint: "ca.crt",
    isPath: true,
    description: "CA certificate for an https:// node. Default: the CAs built into Node.js.",
  },
} as const;

/** For commands about keys. */
export const KEY_FLAGS = {
  database: { type: "string", valueHint: "3", description: "The database, from 0 to 15, as a Redis client selects it. Default: 0." },
  ...CLIENT_FLAGS,
} as const;

/** Throws Failure. */
export function databaseIn(flag: string | undefined): number | undefined {
  if (flag === undefined) return undefined;
  if (/^\d{1,2}$/.test(flag) && Number(flag) < DATABASES) return Number(flag);
  throw usageFailure(`--database=${flag} is no database; use a number from 0 to ${DATABASES - 1}`);
}

/** For long-running commands, during which a node may restart. */
export const SEVERAL_NODES = {
  ...CLIENT_FLAGS,
  node: {
    ...CLIENT_FLAGS.node,
    description: "The node to connect to. With a comma-separated list, the next node takes over if one stops.",
  },
} as const;

export interface ClientValues {
  readonly node: string;
  readonly "token-file": string | undefined;
  readonly "tls-ca": string | undefined;
}

/** Connection settings, for commands that talk to the node without the HTTP client. */
export interface NodeConnection {
  readonly url: string;
  readonly token?: string;
  readonly ca?: string;
}

export async function withClient<T>(
  values: ClientValues & { readonly database?: string | undefined },
  use: (client: Client, connection: NodeConnection) => Promise<T>,
): Promise<T> {
  return withNodes([readNodeUrl("node", values.node)], values, use, databaseIn(values.database));
}

/** Like withClient, for commands with SEVERAL_NODES. */
export async function withFailoverClient<T>(values: ClientValues, use: (client: Client) => Promise<T>): Promise<T> {
  const [first = "", ...others] = readPeerUrls("node", values.node);
  return withNodes([first === "" ? readNodeUrl("node", values.node) : first, ...others], values, use);
}

async function withNodes<T>(
  [node, ...others]: readonly [string, ...string[]],
  values: ClientValues,
  use: (client: Client, connection: NodeConnection) => Promise<T>,
  database?: number,
): Promise<T> {
  const files = await readFiles(values);
  const client = createClient({ node, others, database, ...files });
  try {
    return await use(client, { url: node, ...files });
  } catch (error) {
    throw withAdvice(clientFailure(error), { ...values, node });
  } finally {
    client.close();
  }
}

/** Imports the file readers lazily, to keep startup fast when these flags are not used. */
async function readFiles({
  "token-file": tokenFile,
  "tls-ca": tlsCa,
}: ClientValues): Promise<{ readonly token?: string; readonly ca?: string }> {
  try {
    const token = tokenFile === undefined ? {} : { token: (await import("../../lib/net/auth/tokens.ts")).readClientToken(tokenFile) };
    const ca = tlsCa === undefined ? {} : { ca: (await import("../../lib/net/auth/tls-files.ts")).readTlsCa(tlsCa) };
    return { ...token, ...ca };
  } catch (error) {
    throw usageFailure(error instanceof Error ? error.message : String(error));
  }
}

/** Reads only the CA certificates, for requests that send no token. */
export async function readCa(values: ClientValues): Promise<string | undefined> {
  return (await readFiles({ ...values, "token-file": undefined })).ca;
}

function withAdvice(error: unknown, values: ClientValues): unknown {
  if (!(error instanceof Failure) || !(error.cause instanceof ClientError)) return error;
  const advice = adviceOn(error.cause, values);
  return advice === undefined ? error : new Failure(error.exitCode, `${error.message}; ${advice}`, { cause: error.cause });
}

function adviceOn(error: ClientError, { node, "token-file": tokenFile, "tls-ca": tlsCa }: ClientValues): string | undefined {
  const { protocol, port } = new URL(node);
  if (error.code === "no-token" && tokenFile === undefined) return "pass a token file with --token-file";
  const code = connectionCodeOf(error);
  if (code === undefined) return undefined;
  const trustCa = tlsCa === undefined ? "pass the CA certificate with --tls-ca" : "pass the ca.crt that signed it with --tls-ca";
  if (protocol === "https:") return tlsCureFor(code, trustCa);
  // A port with TLS closes a plain connection without a word.
  if (code === "ECONNRESET")
    return `if the node uses TLS, pass --node=${node.replace("http:", "https:")}${tlsCa === undefined ? " --tls-ca=certs/ca.crt" : ""}`;
  return `choose another node with --node=URL, or start this one. For a new single node: concord serve --port=${port === "" ? "80" : port} --peers=`;
}
