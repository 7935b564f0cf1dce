/** Unchanged applications of Redis against two nodes, with the producer on one node and the consumer on the other. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { RunningNode, ServeOptions } from "../../lib/server/serve.ts";
import { startSteadyVoters } from "../server/primary/support.ts";
import { freePorts } from "../support/ports.ts";
import { startRing } from "../support/rings.ts";
import { withTeardown, type Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { PYTHON } from "../torture/tools.ts";
import { useMastodonTrends, useSidekiqMetrics } from "./applications/counters.ts";
import { useBeeQueue, useExpressSession, useSocketIo } from "./applications/libraries.ts";
import {
  installNewPython,
  NEW_PYTHON,
  useChannels,
  useClusterCheck,
  useClusterClient,
  useRq,
  useCelery,
  useExporter,
  useLimits,
  useSidekiq,
} from "./applications/programs.ts";
import { runChecks, startServer, type Section } from "./section.ts";

type Use = (first: RunningNode, second: RunningNode) => Promise<void>;

const APPLICATIONS: Readonly<Record<string, Use>> = {
  "Celery: tasks, results, a chain, a chord, a retry and a ping": useCelery,
  "Sidekiq: jobs, a scheduled job, the retry set and statistics": useSidekiq,
  "bee-queue: jobs, results, a retry and a delayed job": useBeeQueue,
  "limits: a moving window": useLimits,
  "RQ 1: results, a scheduled job, a retry, a dependency and a failure": (...nodes) => useRq(PYTHON, ...nodes),
  "RQ 2: the same": (...nodes) => useRq(NEW_PYTHON, ...nodes),
  "socket.io: fetchSockets() and a broadcast": (...nodes) => useSocketIo("channels", nodes),
  "socket.io with its sharded adapter: the same": (...nodes) => useSocketIo("shard channels", nodes),
  "socket.io with its streams adapter: the same": (...nodes) => useSocketIo("streams", nodes),
  "Django Channels: a message, a group and flush()": useChannels,
  "Mastodon's commands for trends": useMastodonTrends,
  "Sidekiq 7's commands for metrics": useSidekiqMetrics,
  "prometheus-redis-exporter: keys, memory and commands": useExporter,
};

export const section: Section = {
  what: "applications of Redis, on two nodes",
  debian: {
    "redis-tools": ["redis-cli", "--version"],
    "python3-redis": [PYTHON, "-c", "import redis"],
    "python3-celery": [PYTHON, "-c", "import celery"],
    "python3-limits": [PYTHON, "-c", "import limits"],
    "python3-rq": [PYTHON, "-c", "import rq"],
    "python3-channels-redis": [PYTHON, "-c", "import channels_redis"],
    "ruby-sidekiq": ["ruby", "-e", "require 'sidekiq/version'"],
    "prometheus-redis-exporter": ["prometheus-redis-exporter", "-version"],
  },
  npm: {
    ioredis: "^5.11.1",
    "bee-queue": "^2.0.0",
    "express-session": "^1.19.0",
    "connect-redis": "^9.0.0",
    "socket.io": "^4.8.4",
    "socket.io-client": "^4.8.4",
    "@socket.io/redis-adapter": "^8.3.0",
    "@socket.io/redis-streams-adapter": "^0.3.1",
  },
  prepare: installNewPython,
  run: (print) =>
    runChecks(
      [
        ...Object.entries(APPLICATIONS).map(([name, use]) => ({ name, run: () => onTwoNodes(use) })),
        { name: "express-session: logins and logouts at two servers, with voters", run: () => withTeardown(useSessionsWithVoters) },
        { name: "redis-py's cluster client, on a ring", run: () => onRing({ scan: "slots" }, useClusterClient) },
        { name: "redis-cli --cluster check, on a ring", run: () => onRing({}, useClusterCheck) },
      ],
      print,
    ),
};

/** The nodes are new and durable, and have default settings. */
export async function onTwoNodes(use: Use): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), "concord-applications-"));
  const ports = await freePorts(2);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const nodes: RunningNode[] = [];
  try {
    for (const port of ports) nodes.push(await startServer({ port, peers, folder: join(folder, String(port)) }));
    for (const { url } of nodes) await waitFor("the nodes to see each other", () => seesPeer(url));
    await use(nodes[0]!, nodes[1]!);
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true, force: true });
  }
}

async function useSessionsWithVoters(t: Teardown): Promise<void> {
  await useExpressSession((await startSteadyVoters(t)).slice(1));
}

async function onRing(options: Partial<ServeOptions>, use: (node: Pick<RunningNode, "port">) => Promise<void>): Promise<void> {
  const ends: (() => unknown)[] = [];
  try {
    const [first] = await startRing({ teardown: (end: () => unknown) => void ends.push(end) }, 3, () => options);
    await use(first!);
  } finally {
    for (const end of ends.toReversed()) await end();
  }
}

async function seesPeer(url: string): Promise<boolean> {
  const { peers } = (await (await fetch(`${url}/status`)).json()) as { readonly peers?: readonly { readonly status: string }[] };
  return peers?.some(({ status }) => status === "alive") === true;
}
