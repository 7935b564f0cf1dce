/**
 * What every command that asks a node has in common: which node, what to show it, whom to believe, and what to say when it does not answer.
 */
import { createClient, type Client } from "../../lib/client/sdk/client.ts";
import { clientFailure, Failure, usageFailure } from "./exit.ts";
import { readNodeUrl, readPeerUrls } from "./settings.ts";

export const CLIENT_FLAGS = {
  node: {
    type: "string",
    valueHint: "http://127.0.0.1:8001",
    default: "http://127.0.0.1:8001",
    description: "The node to ask.",
  },
  "token-file": { type: "string", valueHint: "FILE", description: "Holds the token to show; its first one counts." },
  "tls-ca": {
    type: "string",
    valueHint: "ca.crt",
    description: "The CA's certificate, for a node at https. Default: the CAs that Node.js knows.",
  },
} as const;

/** For work that takes long enough for a node to be started again meanwhile. */
export const SEVERAL_NODES = {
  ...CLIENT_FLAGS,
  node: {
    ...CLIENT_FLAGS.node,
    description: "The node to ask. Of several, with commas between them, the next one goes on when one stops.",
  },
} as const;

export interface ClientValues {
  readonly node: string;
  readonly "token-file": string | undefined;
  readonly "tls-ca": string | undefined;
}

/** For those who speak with the node in another way than the client does. */
export interface ShownToNode {
  readonly url: string;
  readonly token?: string;
  readonly ca?: string;
}

export async function withClient<T>(values: ClientValues, use: (client: Client, shown: ShownToNode) => Promise<T>): Promise<T> {
  return withNodes([readNodeUrl("node", values.node)], values, use);
}

/** The same for commands with SEVERAL_NODES. */
export async function withClientOfSeveral<T>(values: ClientValues, use: (client: Client) => Promise<T>): Promise<T> {
  const [first = "", ...others] = readPeerUrls("node", values.node);
  return withNodes([first === "" ? readNodeUrl("node", values.node) : first, ...others], values, use);
}

async function withNodes<T>(
  [node, ...others]: readonly [string, ...string[]],
  values: ClientValues,
  use: (client: Client, shown: ShownToNode) => Promise<T>,
): Promise<T> {
  const files = await readFiles(values);
  const client = createClient({ node, others, ...files });
  try {
    return await use(client, { url: node, ...files });
  } catch (error) {
    throw withAdvice(clientFailure(error), { ...values, node });
  } finally {
    client.close();
  }
}

/** What reads them is loaded where there are some: most processes are over before that. */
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

/** Those that are believed, for requests that show no token. */
export async function readCa(values: ClientValues): Promise<string | undefined> {
  return (await readFiles({ ...values, "token-file": undefined })).ca;
}

function withAdvice(error: unknown, values: ClientValues): unknown {
  if (!(error instanceof Failure)) return error;
  const advice = adviceOn(error.message, values);
  return advice === undefined ? error : new Failure(error.exitCode, `${error.message}; ${advice}`, { cause: error.cause });
}

function adviceOn(problem: string, { node, "token-file": tokenFile, "tls-ca": tlsCa }: ClientValues): string | undefined {
  const { protocol, port } = new URL(node);
  if (problem.includes("a token is needed") && tokenFile === undefined) return "name the file that holds one with --token-file";
  if (!problem.startsWith("no node answers")) return undefined;
  if (protocol === "https:") return problem.includes("certificate") && tlsCa === undefined ? "name the CA's file with --tls-ca" : undefined;
  return `start one with: concord serve --port=${port === "" ? "80" : port} --peers=, or name another with --node`;
}
