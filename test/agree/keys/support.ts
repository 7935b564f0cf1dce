/** An HTTP proxy that loses chosen requests or responses. */
import { createServer, request as send } from "node:http";

import type { ExecutionContext } from "ava";
import { serveDuring } from "../../support/ports.ts";

export interface LossyProxy {
  readonly url: string;
  /** Breaks the connection of the next request whose path starts like this, before or after the server has handled it. `skip` such requests pass first. */
  loseNext(path: string, what: "request" | "answer", skip?: number): void;
  /** Breaks all connections, also new ones. */
  cut(): void;
  heal(): void;
  /** Answers the requests whose path starts like this as etcd does without the permission. */
  deny(path: string): void;
}

export async function startLossyProxy(t: ExecutionContext, target: string): Promise<LossyProxy> {
  let next: { path: string; what: "request" | "answer"; passing: number } | undefined;
  let isCut = false;
  let denied: string | undefined;
  const server = createServer((request, response) => {
    const what = next !== undefined && request.url!.startsWith(next.path) && next.passing-- === 0 ? next.what : undefined;
    if (what !== undefined) next = undefined;
    if (isCut || what === "request") return void response.destroy();
    if (denied !== undefined && request.url!.startsWith(denied))
      return void response.writeHead(403).end(JSON.stringify({ code: 7, message: "etcdserver: permission denied" }));
    const forwarded = send(target + request.url!, { method: request.method!, headers: request.headers }, (answer) => {
      if (what === "answer") response.destroy();
      else answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
    });
    forwarded.on("error", () => response.destroy());
    response.on("close", () => response.writableEnded || forwarded.destroy());
    request.pipe(forwarded);
  });
  const port = await serveDuring(t, server);
  return {
    url: `http://127.0.0.1:${port}`,
    loseNext: (path, what, skip = 0) => void (next = { path, what, passing: skip }),
    cut: () => ((isCut = true), server.closeAllConnections()),
    deny: (path) => void (denied = path),
    heal: () => void (isCut = false),
  };
}
