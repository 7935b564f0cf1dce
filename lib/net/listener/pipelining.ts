/**
 * HTTP pipelining: a client may send requests on one connection without waiting for responses. The results are the same as if it had
 * waited.
 *
 * A request starts when the previous response has been sent. So a client that does not read holds one large response, however many it asks
 * for. The exception is a write that follows a write: it starts as soon as the previous one has been submitted to the node
 * (`markSubmitted`), so that both can share a group commit.
 */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";

/** What the next request of a connection needs to know about the previous one. */
export interface Pipelined {
  isSubmitted?: boolean;
  onSubmitted?: () => void;
}

type Outgoing = ServerResponse & Pipelined;

/** With this many requests queued (a few megabytes), the socket is paused. */
const QUEUED_MAX = 1_000;

/** With this many requests queued on all connections, one that queues more than its share is closed. */
const ALL_QUEUED_MAX = 30_000;
const QUEUED_SHARE = 32;

let allQueued = 0;

/** The latest response of each connection. */
const latest = new WeakMap<Socket, Outgoing>();

/** The responses that wait behind another one. Only a connection that has pipelined has a queue. */
const queues = new WeakMap<Socket, Set<Outgoing>>();

/** Reports that a request has submitted its last write to the node. */
export function markSubmitted(outgoing: Pipelined): void {
  outgoing.isSubmitted = true;
  outgoing.onSubmitted?.();
}

/** Resolves when the request may start, or its connection has closed. Undefined if it may start now. Must be called in arrival order. */
export function turnOf(socket: Socket, outgoing: Outgoing, onlyWrites: boolean): Promise<void> | undefined {
  const previous = latest.get(socket);
  latest.set(socket, outgoing);
  // Node assigns the socket to a response when the earlier ones have been sent.
  if (previous === undefined || outgoing.socket !== null) return undefined;
  if (socket.destroyed) return Promise.resolve();
  enqueue(socket, outgoing);
  if (previous.destroyed || (onlyWrites && previous.isSubmitted === true)) return undefined;
  return new Promise((resolve) => {
    // In the next turn of the event loop, so that other connections are served in between.
    previous.once("close", () => setImmediate(resolve));
    if (onlyWrites) previous.onSubmitted = resolve;
  });
}

function enqueue(socket: Socket, outgoing: Outgoing): void {
  const queue = queues.get(socket) ?? createQueue(socket);
  queue.add(outgoing);
  allQueued++;
  outgoing.once("close", () => {
    if (queue.delete(outgoing)) allQueued--;
    if (queue.size === QUEUED_MAX - 1) socket.resume();
  });
  if (allQueued > ALL_QUEUED_MAX && queue.size > QUEUED_SHARE) socket.destroy();
  else if (queue.size === QUEUED_MAX) socket.pause();
}

function createQueue(socket: Socket): Set<Outgoing> {
  const queue = new Set<Outgoing>();
  queues.set(socket, queue);
  // Node's parser resumes the socket after each request.
  socket.on("resume", () => {
    if (queue.size >= QUEUED_MAX) socket.pause();
  });
  socket.once("close", () => {
    const unsent = [...queue].filter((outgoing) => outgoing.socket === null);
    for (const outgoing of unsent) outgoing.destroy();
    // Older versions of Node emit no "close" on a response that never got the socket, so it would keep its memory budget forever.
    process.nextTick(() => {
      for (const outgoing of unsent) if (queue.has(outgoing)) outgoing.emit("close");
    });
  });
  return queue;
}
