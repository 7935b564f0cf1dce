/** The client of `node.connect()`. Its requests go to the node's HTTP app without a socket, so they work beside TLS, and without a port. */
import { createMounted } from "../../api/http/mounted.ts";
import { ClientError, connect, type ConnectOptions, type Fetch } from "../../client/sdk/connect.ts";
import type { FetchApp } from "../../net/listener/app.ts";
import { nextTurn } from "../../runtime/turns.ts";
import type { NodeParts } from "../parts.ts";
import type { RunningNode } from "../running-node.ts";

/** At a stop, how long the storage stays open for the client's last requests. The node has answered its writes by then. */
const LAST_REQUESTS_MS = 1_000;

export function connectorOf(app: FetchApp, parts: NodeParts, stopping: AbortSignal): RunningNode["connect"] {
  const mounted = createMounted({ path: "", ownMachineOnly: false, names: new Set() });
  mounted.serve(app);
  parts.add({ close: () => mounted.close(LAST_REQUESTS_MS) });
  const answer = async (request: Request): Promise<Response> => {
    // Otherwise a loop of reads would keep the node from its disk and its peers.
    await nextTurn();
    if (stopping.aborted) throw new ClientError("stopping", "this client's node has been stopped; start a node, and call its connect()");
    return mounted.fetch(request);
  };
  const fetch: Fetch = (url, { signal, ...init }) =>
    new Promise((resolve, reject) => {
      const response = answer(new Request(url, init));
      response.then(resolve, reject);
      // The app learns of a client's departure only when the body is cancelled.
      signal?.addEventListener("abort", () => {
        reject(signal.reason as Error);
        response.then(({ body }) => body?.cancel()).catch(() => undefined);
      });
    });
  return (options?: Partial<ConnectOptions>) =>
    connect({ ...options, nodes: ["http://embedded"], fetch, direct: false, closeSignal: stopping }) as never;
}
