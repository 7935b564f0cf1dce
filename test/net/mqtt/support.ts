/** Test fixtures: an aedes broker that can be stopped, in-process nodes connected only through it, and an external store. */
import { readFileSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { Aedes } from "aedes";
import { connectAsync } from "mqtt";
import type { TlsPaths } from "../../../lib/net/auth/tls-files.ts";
import type { RunningNode, ServeOptions } from "../../../lib/server/serve.ts";
import { startTimedNode, type TestNode } from "../../support/nodes.ts";
import { freePort } from "../../support/ports.ts";
import type { Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";

export interface TestBroker {
  readonly url: string;
  stop(): Promise<void>;
  /** Restarts the broker on the same port. */
  start(): Promise<void>;
}

export interface BrokerOptions {
  readonly password?: string;
  /** The broker closes the connection on a larger message. */
  readonly bytesMax?: number;
  /** If set, the broker only accepts TLS. */
  readonly tls?: TlsPaths;
}

export async function openBroker(t: Teardown, { password, bytesMax = Infinity, tls }: BrokerOptions = {}): Promise<TestBroker> {
  const port = await freePort();
  let broker: Aedes | undefined;
  let server: Server | undefined;
  const sockets = new Set<Socket>();
  const test: TestBroker = {
    url: `${tls === undefined ? "mqtt" : "mqtts"}://127.0.0.1:${port}`,
    async start() {
      const started = await Aedes.createBroker({
        authenticate: (_client, _name, given, done) =>
          done(null, password === undefined || Buffer.from(given ?? "").toString() === password),
        authorizePublish(client, { payload }, done) {
          if (payload.length > bytesMax) client?.close();
          else done();
        },
      });
      broker = started;
      const take = (socket: Socket): void => {
        sockets.add(socket);
        socket.once("close", () => sockets.delete(socket));
        started.handle(socket);
      };
      server = tls === undefined ? createServer(take) : createTlsServer({ cert: readFileSync(tls.cert), key: readFileSync(tls.key) }, take);
      await new Promise<void>((resolve) => server!.listen(port, "127.0.0.1", resolve));
    },
    async stop() {
      const [stopped, listening] = [broker, server];
      [broker, server] = [undefined, undefined];
      if (stopped === undefined || listening === undefined) return;
      const closed = new Promise((resolve) => listening.close(resolve));
      for (const socket of sockets) socket.destroy();
      await new Promise<void>((resolve) => stopped.close(resolve));
      await closed;
    },
  };
  await test.start();
  t.teardown(() => test.stop());
  return test;
}

export interface LoggedNode extends TestNode {
  value(key: string): unknown;
}

let nodes = 0;

/** Starts a node that reaches its peers only through the broker. It is in memory unless a folder is given. */
export async function startAt(t: Teardown, mqtt: string, options: Partial<ServeOptions> = {}): Promise<LoggedNode> {
  const node = await startTimedNode(t, { mqtt, name: `node${++nodes}`, pingEveryMs: 1_000, timeoutMs: 15_000, ...options });
  await node.ready;
  return Object.assign(node, {
    value(key: string): unknown {
      const found = node.kv.get(key);
      return found === undefined ? undefined : JSON.parse(Buffer.from(found.value).toString());
    },
  });
}

export function put(node: RunningNode, key: string, value: unknown): Promise<unknown> {
  return node.kv.write([{ key, value: Buffer.from(JSON.stringify(value)) }]);
}

export function remove(node: RunningNode, key: string): Promise<unknown> {
  return node.kv.write([{ key, value: undefined }]);
}

/** Resolves when every node holds exactly these entries. */
export async function allHold(of: readonly LoggedNode[], wanted: Readonly<Record<string, unknown>>): Promise<void> {
  const keys = Object.keys(wanted);
  const holds = (node: LoggedNode): boolean => {
    const { hash, keys: count } = node.kv.status();
    return (
      count === keys.length &&
      hash === of[0]!.kv.status().hash &&
      keys.every((key) => JSON.stringify(node.value(key)) === JSON.stringify(wanted[key]))
    );
  };
  try {
    await waitFor("all to hold the same", () => of.every(holds));
  } catch (error) {
    const held = of.map((node) => [`${node.name}: ${JSON.stringify(node.kv.status())}`, ...node.lines].join("\n"));
    throw new Error([String(error), ...held].join("\n\n"), { cause: error });
  }
}

/** An external store on `kvstore/replication`. */
export interface ExternalStore {
  readonly received: { readonly Key: string; readonly Versions: readonly Record<string, unknown>[] }[];
  publish(message: unknown): Promise<void>;
  /** Resolves with the last message about a key, once it has this value. */
  receives(key: string, value: string): Promise<Record<string, unknown>>;
}

export async function externalStore(t: Teardown, url: string): Promise<ExternalStore> {
  const client = await connectAsync(url, { reconnectPeriod: 200 });
  t.teardown(() => client.endAsync(true));
  const received: ExternalStore["received"] = [];
  client.on("message", (_topic, payload) => {
    const text = payload.toString();
    if (text.startsWith('{"Key":"')) received.push(JSON.parse(text) as ExternalStore["received"][number]);
  });
  await client.subscribeAsync("kvstore/replication", { qos: 1 });
  return {
    received,
    async publish(message) {
      await client.publishAsync("kvstore/replication", typeof message === "string" ? message : JSON.stringify(message), { qos: 1 });
    },
    receives: (key, value) =>
      waitFor(`${key}=${value} to be published`, () => {
        const version = received.findLast(({ Key }) => Key === key)?.Versions[0];
        return version?.["value"] === value ? version : undefined;
      }),
  };
}

export interface VersionSpec {
  readonly value: string;
  readonly clock: Readonly<Record<string, number | string>>;
  readonly at?: number;
}

/** A message in the format of a Go store. */
export function entry(key: string, ...versions: readonly VersionSpec[]): unknown {
  return {
    Key: key,
    Versions: versions.map(({ value, clock, at = Date.now() }) => ({
      value,
      vector_clock: { entries: Object.entries(clock).map(([node_id, counter]) => ({ node_id, counter })) },
      timestamp: at * 1_000_000,
      writer_node_id: Object.keys(clock)[0],
    })),
  };
}
