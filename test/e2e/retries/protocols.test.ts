/** Increments in every protocol, while a disk stalls and nodes are killed. */
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import type { ClientError } from "../../../lib/client/sdk/error.ts";
import { WAL_FILE } from "../../../lib/storage/wal/wal-file.ts";
import { grpcClient } from "../../api/grpc/support.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { send } from "../../support/http.ts";
import { connectHttp2 } from "../../support/http2.ts";
import { connect } from "../../support/patience.ts";
import { contentOf, createProcessCluster, primaryOf, startProcessCluster } from "../../support/process-clusters.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { withTeardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import { outcomeOfHttp, outcomeOfRedisError, Writer, type Outcome } from "./table.ts";

function startWriters(t: ExecutionContext, { name, url, port }: NodeProcess): Writer[] {
  const store = connect(url);
  const pathOf = (key: string): string => `/v1/kv/${key}/increment`;
  const protocols: Record<string, (key: string) => Promise<Outcome>> = {
    http1: (key) => send(url, "POST", pathOf(key)).then(outcomeOfHttp),
    http2: (key) => withTeardown(async (own) => outcomeOfHttp(await (await connectHttp2(own, url)).request("POST", pathOf(key)))),
    redis: (key) =>
      withTeardown(async (own) => {
        const reply = await (await connectLines(own, port))(`INCR ${key}`);
        return reply.startsWith("-") ? outcomeOfRedisError(reply.slice(1)) : "stored";
      }),
    grpc: (key) =>
      withTeardown((own) =>
        grpcClient(own, port, "clusterpb.proto", "clusterpb.ClusterNode")
          .call("RunCommand", { command: "INCR", key })
          .then(
            (reply) => ((reply as { readonly error_message: string }).error_message === "" ? "stored" : "refused"),
            ({ details }: { readonly details: string }) => outcomeOfRedisError(details),
          ),
      ),
    client: (key) =>
      store.increment(key).then(
        () => "stored",
        ({ mayBeStored }: ClientError) => (mayBeStored ? "unknown" : "refused"),
      ),
  };
  const writers = Object.entries(protocols).map(([protocol, write]) => new Writer(`${name}-${protocol}`, write));
  t.teardown(() => Promise.allSettled(writers.map((writer) => writer.stop())));
  return writers;
}

async function allServed(writers: readonly Writer[], nodes: readonly NodeProcess[]): Promise<void> {
  const sinceMs = performance.now();
  await waitFor("all clients to be served", () => writers.every(({ servedMs }) => servedMs > sinceMs), { nodes });
}

async function liesTo(writers: readonly Writer[], node: NodeProcess): Promise<string[]> {
  await Promise.all(writers.map((writer) => writer.stop()));
  const content = await contentOf(node);
  return writers.flatMap((writer) => writer.lies(content));
}

test.serial("a disk that stalls for longer than the node's deadline makes no increment count twice", async (t) => {
  const node = (await createProcessCluster(t, { count: 1 })).nodes[0]!;
  const folder = node.options.folder!;
  const stall = ["-P", join(folder, WAL_FILE), "-e", "trace=pwrite64", "-e", "inject=pwrite64:delay_enter=15s:when=100"];
  // strace counts the calls of each thread.
  await node.start({
    wrap: ["env", "UV_THREADPOOL_SIZE=1", needTool("strace"), "-D", "-f", "-qq", "--seccomp-bpf", "-o", "/dev/null", ...stall],
  });
  const writers = startWriters(t, node);
  const overHttp = writers.filter(({ name }) => /http|client/.test(name));
  const wasNotServed = ({ outcomes }: Writer): boolean => [...outcomes.values()].some((outcome) => outcome !== "stored");
  await waitFor("the node to give up on each HTTP client", () => overHttp.every(wasNotServed), { nodes: [node] });
  await allServed(writers, [node]);
  t.deepEqual(await liesTo(writers, node), []);
});

test.serial("killed and stopped voters make no increment count twice", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, timeout: 15, flags: ["--voters=node1,node2,node3"] });
  await primaryOf(nodes);
  const writers = nodes.flatMap((node) => startWriters(t, node));
  for (const signal of ["SIGKILL", "SIGTERM", "SIGKILL"] as const) {
    await allServed(writers, nodes);
    const victim = await primaryOf(nodes);
    await victim.end(signal);
    await primaryOf(nodes.filter((node) => node !== victim));
    await victim.start();
  }
  await allServed(writers, nodes);
  t.deepEqual(await liesTo(writers, await primaryOf(nodes)), []);
});
