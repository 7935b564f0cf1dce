/** Applications built on npm packages, which run in this process. */
import assert from "node:assert/strict";
import { once, type EventEmitter } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Redis } from "ioredis";
import { createClient } from "redis";
import type { RunningNode } from "../../../lib/server/serve.ts";
import { waitFor } from "../../support/wait.ts";
import { load } from "../section.ts";

interface Job {
  readonly id: string;
  readonly data: { readonly n: number };
  retries(count: number): Job;
  delayUntil(timeMs: number): Job;
  save(): Promise<Job>;
}

interface Queue extends EventEmitter {
  ready(): Promise<unknown>;
  createJob(data: Job["data"]): Job;
  process(concurrency: number, handler: (job: Job) => Promise<number>): void;
  checkHealth(): Promise<Readonly<Record<string, number>>>;
  close(): Promise<void>;
}

export async function useBeeQueue(...nodes: readonly [producer: RunningNode, consumer: RunningNode]): Promise<void> {
  const { default: BeeQueue } = await load<{ readonly default: new (name: string, options: object) => Queue }>("bee-queue");
  const [producer, worker] = nodes.map(
    ({ port }, i) => new BeeQueue("squares", { redis: { host: "127.0.0.1", port }, isWorker: i === 1, activateDelayedJobs: i === 1 }),
  ) as [Queue, Queue];
  const errors: unknown[] = [];
  const results = new Map<string, number>();
  const runs: number[] = [];
  const [retried, delayed] = [20, 21];
  for (const queue of [producer, worker]) queue.on("error", (error) => errors.push(error));
  producer.on("job succeeded", (id: string, result: number) => results.set(id, result));
  try {
    await Promise.all([producer.ready(), worker.ready()]);
    worker.process(4, ({ data: { n } }) => {
      const fails = n === retried && !runs.includes(n);
      runs.push(n);
      return fails ? Promise.reject(new Error("the first attempt fails")) : Promise.resolve(n * n);
    });
    const jobs = Array.from({ length: delayed + 1 }, (_, n) => producer.createJob({ n }).retries(1));
    jobs[delayed]!.delayUntil(Date.now() + 1_000);
    for (const job of jobs) await job.save();
    await waitFor("the results", () => errors.length > 0 || results.size === jobs.length);
    assert.deepEqual(errors, []);
    for (const { id, data } of jobs) assert.equal(results.get(id), data.n ** 2);
    assert.equal(runs.length, jobs.length + 1, "each job runs once, and one is retried");
    await waitFor("the producer to see empty queues", async () => {
      const { waiting, active, succeeded } = await producer.checkHealth();
      return waiting === 0 && active === 0 && succeeded === jobs.length;
    });
  } finally {
    await Promise.all([producer.close(), worker.close()]);
  }
}

interface SocketServer {
  on(event: "connection", listener: (socket: { join(room: string): unknown }) => void): void;
  to(room: string): { emit(event: string, text: string): void };
  fetchSockets(): Promise<readonly { readonly id: string }[]>;
  close(): Promise<void>;
}

interface SocketClient {
  readonly id: string | undefined;
  on(event: string, listener: (text: string) => void): void;
  close(): void;
}

/** One socket.io server for each node, with two clients each. */
export async function useSocketIo(carrier: "channels" | "shard channels" | "streams", nodes: readonly RunningNode[]): Promise<void> {
  const { Redis: Client } = await load<{ readonly Redis: typeof Redis }>("ioredis");
  const { Server } = await load<{ readonly Server: new (http: unknown, options: object) => SocketServer }>("socket.io");
  const adapterName = carrier === "streams" ? "@socket.io/redis-streams-adapter" : "@socket.io/redis-adapter";
  const adapters = await load<Record<"createAdapter" | "createShardedAdapter", (...clients: Redis[]) => unknown>>(adapterName);
  const createAdapter = adapters[carrier === "shard channels" ? "createShardedAdapter" : "createAdapter"];
  const { io } = await load<{ io(this: void, url: string, options: object): SocketClient }>("socket.io-client");
  const [connections, servers, clients]: [Redis[], SocketServer[], SocketClient[]] = [[], [], []];
  try {
    for (const { port } of nodes) {
      const [publisher, subscriber] = [new Client(port, "127.0.0.1"), new Client(port, "127.0.0.1")];
      connections.push(publisher, subscriber);
      const http = createServer();
      const server = new Server(http, { adapter: carrier === "streams" ? createAdapter(publisher) : createAdapter(publisher, subscriber) });
      servers.push(server);
      server.on("connection", (socket) => socket.join("room"));
      // The reply follows those to the adapter's subscriptions.
      await subscriber.ping();
      // The streams adapter opens connections of its own.
      const isListening = async () => /blocked_clients:1\s+pubsub_clients:1/.test(await subscriber.info("clients"));
      if (carrier === "streams") await waitFor("the adapter to listen", isListening);
      await once(http.listen(0, "127.0.0.1"), "listening");
      const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
      clients.push(io(url, { forceNew: true }), io(url, { forceNew: true }));
    }
    await waitFor("the clients to connect", () => clients.every(({ id }) => id !== undefined));
    const ids = (sockets: readonly Pick<SocketClient, "id">[]) => new Set(sockets.map(({ id }) => id));
    for (const server of servers) assert.deepEqual(ids(await server.fetchSockets()), ids(clients));
    const received: string[] = [];
    for (const client of clients) client.on("news", (text) => received.push(text));
    servers[0]!.to("room").emit("news", "hello");
    await waitFor("the broadcast", () => received.length >= clients.length);
    assert.deepEqual(received, Array(clients.length).fill("hello"));
  } finally {
    for (const client of clients) client.close();
    for (const server of servers) await server.close();
    for (const connection of connections) await connection.quit();
  }
}

type Session = { user?: string; destroy(done: () => void): void };
type Middleware = (request: IncomingMessage, response: ServerResponse, next: () => void) => void;

/** One express-session server for each node. A user's requests alternate between them. */
export async function useExpressSession(nodes: readonly Pick<RunningNode, "port">[]): Promise<void> {
  const { default: session } = await load<{ readonly default: (options: object) => Middleware }>("express-session");
  const { RedisStore } = await load<{ readonly RedisStore: new (options: object) => unknown }>("connect-redis");
  const clients = await Promise.all(nodes.map(({ port }) => createClient({ url: `redis://127.0.0.1:${port}` }).connect()));
  const servers = clients.map((client) => {
    const withSession = session({ store: new RedisStore({ client }), secret: "test", resave: false, saveUninitialized: false });
    return createServer((request, response) =>
      withSession(request, response, () => {
        const own = (request as IncomingMessage & { session: Session }).session;
        if (request.url === "/login") own.user = "ann";
        if (request.url === "/logout") own.destroy(() => response.end());
        else response.end(own.user);
      }),
    ).listen(0, "127.0.0.1");
  });
  try {
    await Promise.all(servers.map((server) => once(server, "listening")));
    let turn = 0;
    const get = async (path: string, cookie = "") => {
      const { port } = servers[turn++ % servers.length]!.address() as AddressInfo;
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } });
      return { user: await response.text(), cookie: response.headers.getSetCookie()[0]?.split(";")[0] };
    };
    for (let login = 0; login < 80; login++) {
      const { cookie } = await get("/login");
      assert.equal((await get("/", cookie)).user, "ann");
      await get("/logout", cookie);
      assert.equal((await get("/", cookie)).user, "");
    }
  } finally {
    for (const server of servers) server.close().closeAllConnections();
    for (const client of clients) client.destroy();
  }
}
