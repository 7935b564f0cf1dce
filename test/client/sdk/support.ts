/** Stub servers, ports on which nothing listens, a node that can refuse a token, and a check for every mode. */
import { writeFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type RequestListener } from "node:http";
import type { ExecutionContext } from "ava";
import type { Fetch } from "../../../lib/client/sdk/connect.ts";
import { startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { connect, PATIENCE_MS } from "../../support/patience.ts";
import { serveDuring } from "../../support/ports.ts";
import { clusterKeyFile, READ_TOKEN, TOKEN_LINES, tokenFile, WRITE_TOKEN } from "../../support/secrets.ts";

export async function startStub(t: ExecutionContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  return `http://127.0.0.1:${await serveDuring(t, server)}`;
}

/** Below the range that tests allocate from, and not on fetch's list of blocked ports. */
export const CLOSED_URL = "http://127.0.0.1:2";
export const OTHER_CLOSED_URL = "http://127.0.0.1:3";

export async function bodyOf(incoming: IncomingMessage): Promise<string> {
  let text = "";
  for await (const chunk of incoming) text += String(chunk);
  return text;
}

/** An error body in the node's format (RFC 9457). */
export function problem(kind: string, status: number): string {
  return JSON.stringify({ type: `/docs#${kind}`, title: kind, status, detail: `because of ${kind}`, hint: "do this", field: "key" });
}

/** A node whose access token the test can take away and give back. `admin` keeps its own. */
export async function startWithRevocableToken(t: ExecutionContext) {
  const file = await tokenFile(t);
  const { url } = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: file, reloadEveryMs: 50 });
  const denied: string[] = [];
  const noting: Fetch = async (input, init) => {
    const response = await fetch(input, init);
    if (response.status === 401 || response.status === 403) denied.push(new URL(input).pathname);
    return response;
  };
  return {
    options: { nodes: [url], token: READ_TOKEN, fetch: noting },
    admin: connect({ nodes: [url], token: WRITE_TOKEN }),
    denied,
    revoke: () => writeFile(file, `rw ${WRITE_TOKEN}\n`),
    restrict: () => writeFile(file, `rw ${WRITE_TOKEN}\nmetrics ${READ_TOKEN}\n`),
    restore: () => writeFile(file, TOKEN_LINES),
  };
}

/** Concurrent updates through these nodes must all count, in a value and in a hash, keep the deadline, and reach a mirror. */
export async function checkUpdates(t: ExecutionContext, nodes: readonly TestNode[], prefix: string): Promise<void> {
  type Schema = Record<string, { n: number }>;
  const stores = nodes.flatMap((node) => [
    connect<Schema>({ nodes: [node.url], direct: false }),
    node.connect<Schema>({ timeoutMs: PATIENCE_MS }),
  ]);
  const mirror = stores.at(-1)!.mirror({ prefix });
  await mirror.ready;
  for (const type of ["string", "hash"] as const) {
    const key = `${prefix}updated-${type}`;
    await stores[0]!.update(key, () => ({ n: 0 }), { type, ttlMs: 600_000 });
    const deadline = await nodes[0]!.command(`PEXPIRETIME ${key}`);
    await Promise.all(Array.from({ length: 8 }, (_, at) => stores[at % stores.length]!.update(key, (old) => ({ n: old!.n + 1 }))));
    t.like(await stores[0]!.read(key), { value: { n: 8 }, type, siblings: 1 });
    t.is(await nodes[0]!.command(`PEXPIRETIME ${key}`), deadline);
    await until("the mirror has the last value", () => mirror.get(key)?.n === 8, nodes);
  }
}
