/** Listens to the events of one node (GET /v1/events) for as long as it is wanted, also across the node's stops and starts. */
import { get, type IncomingMessage } from "node:http";
import { readEvents } from "../../../lib/client/sdk/watch.ts";
import type { NodePlan } from "./plan.ts";

export interface ToldEvent {
  readonly name: string;
  readonly data: Readonly<Record<string, unknown>> & { readonly atMs: number; readonly machineMs: number };
}

export interface FollowListeners {
  /** It will answer soon, and nothing of what it does first is to be missed. */
  readonly isStarting: () => boolean;
  readonly onEvent: (event: ToldEvent) => void;
  /** The node answers, or does not any more. */
  readonly onReached: (isReached: boolean) => void;
  /** It has taken the question, and is about to tell what it remembers; then it has. */
  readonly onAwaited: (isAwaited: boolean) => void;
}

/** A node listens before it has opened its data, and has its first words with the others right after that. */
const TRY_STARTING_MS = 40;
/** What it remembers comes right after the head of its answer. */
const TELLING_MS = 50;
/** It may be started in another terminal. */
const TRY_STOPPED_MS = 500;

/** Returns how to stop. */
export function followNode({ port }: Pick<NodePlan, "port">, { isStarting, onEvent, onReached, onAwaited }: FollowListeners): () => void {
  let isOver = false;
  let lastId = "";
  let current: IncomingMessage | undefined;
  let timer: NodeJS.Timeout | undefined;

  const listen = async (): Promise<void> => {
    const incoming = await open(port, lastId, () => onAwaited(true)).finally(() => setTimeout(() => onAwaited(false), TELLING_MS));
    if (isOver) return void incoming.destroy();
    current = incoming;
    onReached(true);
    try {
      for await (const { id, event, data } of readEvents(incoming)) {
        lastId = id;
        if (data !== "") onEvent({ name: event, data: JSON.parse(data) as ToldEvent["data"] });
      }
    } finally {
      incoming.destroy();
      if (!isOver) onReached(false);
    }
  };
  const goOn = (): void => {
    if (!isOver) timer = setTimeout(() => void listen().then(goOn, goOn), isStarting() ? TRY_STARTING_MS : TRY_STOPPED_MS);
  };
  listen().then(goOn, goOn);
  return () => {
    isOver = true;
    clearTimeout(timer);
    current?.destroy();
  };
}

function open(port: number, lastId: string, onTaken: () => void): Promise<IncomingMessage> {
  const headers = lastId === "" ? {} : { "last-event-id": lastId };
  return new Promise((resolve, reject) => {
    const asked = get({ host: "127.0.0.1", port, path: "/v1/events?keys=true&recent=true", headers, agent: false }, (incoming) => {
      if (incoming.statusCode === 200) return resolve(incoming);
      incoming.resume();
      reject(new Error(`it answered ${incoming.statusCode}`));
    });
    asked.on("socket", (socket) => socket.once("connect", onTaken));
    asked.on("error", reject);
  });
}
