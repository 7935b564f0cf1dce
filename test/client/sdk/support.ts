/** Stub servers, and ports on which nothing listens. */
import { createServer, type IncomingMessage, type RequestListener } from "node:http";
import type { ExecutionContext } from "ava";
import { serveDuring } from "../../support/ports.ts";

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
