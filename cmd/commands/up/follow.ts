/** Follows one node's event stream (GET /v1/events), and reconnects when the node restarts. */
import { get, type IncomingMessage } from "node:http";
import { readEvents } from "../../../lib/client/sdk/watch.ts";
import type { NodePlan } from "./plan.ts";

export interface ReportedEvent {
  readonly name: string;
  readonly data: Readonly<Record<string, unknown>> & { readonly atMs: number; readonly machineMs: number };
}

export interface FollowListeners {
  /** While true, reconnect quickly so that the node's first events are not missed. */
  readonly isStarting: () => boolean;
  readonly onEvent: (event: ReportedEvent) => void;
  /** Called when the stream connects or disconnects. */
  readonly onReached: (isReached: boolean) => void;
  /** Called with true while the node is about to replay its recent events, and with false afterwards. */
  readonly onReplaying: (isReplaying: boolean) => void;
}

/** Short, because a node listens before it opens its data and contacts its peers right after that. */
const RETRY_STARTING_MS = 40;
/** The replay of recent events follows the response headers within this time. */
const REPLAY_MS = 50;
/** Keep polling a stopped node: the user may start it in another terminal. */
const RETRY_STOPPED_MS = 500;

/** Returns a function that stops following. */
export function followNode({ port }: Pick<NodePlan, "port">, { isStarting, onEvent, onReached, onReplaying }: FollowListeners): () => void {
  let isStopped = false;
  let lastId = "";
  let current: IncomingMessage | undefined;
  let timer: NodeJS.Timeout | undefined;

  const listen = async (): Promise<void> => {
    const incoming = await open(port, lastId, () => onReplaying(true)).finally(() => setTimeout(() => onReplaying(false), REPLAY_MS));
    if (isStopped) {
      incoming.destroy();
      return;
    }
    current = incoming;
    onReached(true);
    try {
      for await (const { id, event, data } of readEvents(incoming)) {
        lastId = id;
        if (data !== "") onEvent({ name: event, data: JSON.parse(data) as ReportedEvent["data"] });
      }
    } finally {
      incoming.destroy();
      if (!isStopped) onReached(false);
    }
  };
  const connect = (): void => {
    listen().then(reconnect, reconnect);
  };
  const reconnect = (): void => {
    if (!isStopped) timer = setTimeout(connect, isStarting() ? RETRY_STARTING_MS : RETRY_STOPPED_MS);
  };
  connect();
  return () => {
    isStopped = true;
    clearTimeout(timer);
    current?.destroy();
  };
}

function open(port: number, lastId: string, onConnect: () => void): Promise<IncomingMessage> {
  const headers = lastId === "" ? {} : { "last-event-id": lastId };
  return new Promise((resolve, reject) => {
    const request = get({ host: "127.0.0.1", port, path: "/v1/events?keys=true&recent=true", headers, agent: false }, (incoming) => {
      if (incoming.statusCode === 200) return resolve(incoming);
      incoming.resume();
      reject(new Error(`unexpected status ${incoming.statusCode}`));
    });
    request.on("socket", (socket) => socket.once("connect", onConnect));
    request.on("error", reject);
  });
}
