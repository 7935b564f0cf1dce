/** Clients that only count what they get, so that one process can run thousands. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import type { Teardown } from "../../support/teardown.ts";

export interface Counting {
  readonly socket: Socket;
  /** The messages or put events that have arrived. */
  count: number;
}

/** Resolves when the command has its reply. */
export function openRedis(t: Teardown, port: number, line: string): Promise<Counting> {
  return open(t, port, `${line}\r\n`, "message\r\n");
}

/** In HTTP/1.0, whose body has no chunks that could split an event's name. */
export function openWatch(t: Teardown, port: number, prefix: string): Promise<Counting> {
  return open(t, port, `GET /v1/watch?prefix=${prefix} HTTP/1.0\r\n\r\n`, "event: put\n");
}

/** Opens a hundred at a time, so that none finds the backlog full. */
export async function openMany<T>(count: number, openOne: (at: number) => Promise<T>): Promise<T[]> {
  const all: T[] = [];
  while (all.length < count)
    all.push(...(await Promise.all(Array.from({ length: Math.min(100, count - all.length) }, (_, at) => openOne(all.length + at)))));
  return all;
}

async function open(t: Teardown, port: number, request: string, mark: string): Promise<Counting> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => undefined);
  t.teardown(() => socket.destroy());
  const client = { socket, count: 0 };
  let tail = "";
  socket.on("data", (chunk: Buffer) => {
    const text = tail + chunk.toString("latin1");
    for (let at = text.indexOf(mark); at >= 0; at = text.indexOf(mark, at + 1)) client.count++;
    tail = text.slice(1 - mark.length);
  });
  socket.write(request);
  const [first] = (await once(socket, "data")) as [Buffer];
  if (/^(?:-|HTTP\/1\.1 [^2])/.test(String(first))) throw new Error(String(first));
  return client;
}
