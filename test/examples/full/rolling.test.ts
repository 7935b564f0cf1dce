/** Runs examples/drills/rolling.sh in every mode while a client writes: first a restart of each node, then a replacement of each disk. */
import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import { mayStop } from "../../../cmd/commands/may-stop.ts";
import { runCommand } from "../../cmd/terminal.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { freePorts, serveDuring } from "../../support/ports.ts";
import { contentOf, createProcessCluster, pairs, putAll } from "../../support/process-clusters.ts";
import { plainEnvironment, type NodeProcess } from "../../support/processes.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";

needTool("curl");
needTool("etcd");

interface Mode {
  /** As few as the mode allows, so that one step too early loses data. */
  readonly nodes: number;
  readonly flags: (at: number, sparePort: number) => string[];
}

const MODES: Readonly<Record<string, Mode>> = {
  unpartitioned: { nodes: 2, flags: () => [] },
  // A busy machine can stall a node for the default 3 s, and the takeover would fail a request.
  "--primary": { nodes: 2, flags: () => ["--primary"] },
  "a ring with zones": { nodes: 4, flags: (at) => ["--copies=2", "--partitions=8", `--zone=${"ab"[at % 2]}`] },
  "--agree": { nodes: 3, flags: (_, port) => ["--agree", `--agree-listen=${port}`, "--merge=lock:=agreed"] },
};

/** More writes would slow a busy machine further, and so prolong the drill. */
const WRITE_EVERY_MS = 100;

/** Writes through all nodes in turn, and deletes some keys again. `expected` gets each acknowledged change: a value, or undefined. */
function startWriter(t: ExecutionContext, nodes: readonly NodeProcess[], expected: Map<string, unknown>): () => Promise<void> {
  let isStopped = false;
  const isAcknowledged = async (node: NodeProcess, method: string, key: string, body?: string): Promise<boolean> => {
    const request = { method, headers: { "content-type": "application/json" }, ...(body !== undefined && { body }) };
    const response = await fetch(`${node.url}/v1/kv/${key}`, request).catch(() => undefined);
    await response?.arrayBuffer().catch(() => undefined);
    return response?.ok === true;
  };
  const run = async (node: NodeProcess): Promise<void> => {
    for (let count = 0; !isStopped; count++) {
      const key = `${count % 2 === 0 ? "key" : "lock"}:${node.name}:${count}`;
      if (await isAcknowledged(node, "PUT", key, String(count))) expected.set(key, count);
      if (count % 5 === 0 && expected.delete(key) && (await isAcknowledged(node, "DELETE", key))) expected.set(key, undefined);
      await sleep(WRITE_EVERY_MS * nodes.length);
    }
  };
  const running = Promise.all(nodes.map(run));
  t.teardown(() => void (isStopped = true));
  return async () => {
    isStopped = true;
    await running;
  };
}

/** An environment in which `systemctl stop` and `systemctl start` act on the node whose URL is in `NODE`. */
async function withSystemctl(t: ExecutionContext, nodes: readonly NodeProcess[]): Promise<NodeJS.ProcessEnv> {
  const manager = createServer((request, response) => {
    const [, verb, port] = /^\/(\w+)\?.*:(\d+)$/.exec(request.url!)!;
    const node = nodes.find((one) => one.port === Number(port))!;
    void (verb === "stop" ? node.end("SIGTERM") : node.launch()).then(() => response.end());
  });
  const [bin, port] = [await temporaryFolder(t), await serveDuring(t, manager)];
  await writeFile(join(bin, "systemctl"), `#!/bin/sh\nexec curl -fsS "http://127.0.0.1:${port}/$1?$NODE"\n`, { mode: 0o755 });
  const env = plainEnvironment();
  return { ...env, PATH: `${bin}:${env["PATH"]}`, CONCORD: [process.execPath, ...MAIN].join(" "), no_proxy: "127.0.0.1" };
}

test.serial("replace-disk.sh keeps a folder that holds the only copy, and starts its node again", async (t) => {
  const { nodes } = await createProcessCluster(t, { count: 1 });
  const node = await nodes[0]!.start();
  await node.client.put("only", "here");
  const env = { ...(await withSystemctl(t, nodes)), NODE: node.url };
  const replacing = promisify(execFile)("sh", ["examples/drills/replace-disk.sh", node.options.folder!], { cwd: ROOT, env });
  await t.throwsAsync(replacing, { message: /is kept/ });
  t.is(await waitFor("the node", () => node.client.get("only").catch(() => undefined), { nodes }), "here");
});

for (const [name, mode] of Object.entries(MODES))
  test.serial(`${name}: a rolling restart and a rolling replacement of all disks lose nothing`, async (t) => {
    const spare = await freePorts(mode.nodes);
    const { nodes } = await createProcessCluster(t, {
      count: mode.nodes,
      timeout: 60,
      each: (at) => ({ flags: mode.flags(at, spare[at]!) }),
    });
    // etcd must have ended before its folder is removed.
    t.teardown(async () => void (await Promise.all(nodes.map((node) => node.end("SIGTERM")))));
    await Promise.all(nodes.map((node) => node.launch()));
    const isServing = async (node: NodeProcess) => {
      const status = await node.client.status().catch(() => undefined);
      return status?.ready === true && status.agreement?.hasMajority !== false && status.primary?.hasSecondCopy !== false;
    };
    for (const node of nodes) await waitFor(`${node.name} to serve`, () => isServing(node), { nodes });

    const earlier = pairs("earlier", 1_500);
    await putAll(nodes[0]!, earlier);
    const expected = new Map(earlier.map(({ key, value }) => [key, value]));
    const stopWriter = startWriter(t, nodes, expected);
    const env = await withSystemctl(t, nodes);
    const folderOf = `$(echo "$1" | sed '${nodes.map(({ url, options }) => `s|^${url}$|${options.folder}|`).join(";")}')`;
    for (const drill of ["systemctl stop && systemctl start", `sh examples/drills/replace-disk.sh "${folderOf}"`]) {
      const before = expected.size;
      const words = ["examples/drills/rolling.sh", `export NODE=$1; ${drill}`, ...nodes.map(({ url }) => url)];
      const { stdout } = await promisify(execFile)("sh", words, { cwd: ROOT, env, timeout: 4 * PATIENCE_MS }).catch((error: Error) => {
        throw new Error([error.message, ...nodes.flatMap(({ lines }) => lines.slice(-30))].join("\n"));
      });
      t.is(stdout, nodes.map(({ url }) => `${url} is ready\n`).join(""));
      await waitFor("acknowledged writes", () => expected.size > before, { nodes });
    }
    await stopWriter();

    for (const node of nodes) {
      const wrongKeys = async (): Promise<string[]> => {
        const content = await contentOf(node);
        return [...expected].flatMap(([key, value]) => (content[key] === value ? [] : key));
      };
      const isWhole = () =>
        wrongKeys().then(
          ({ length }) => length === 0,
          () => false,
        );
      await waitFor("every write", isWhole).catch(() => undefined);
      t.deepEqual(await wrongKeys(), [], node.name);
    }
    if (name !== "--agree") return;
    await nodes[0]!.end("SIGTERM");
    const refusal = "no: etcd needs 2 of its 3 members, and would have 1 without this node\n";
    await waitFor("the refusal", async () => (await runCommand(mayStop, [`--node=${nodes[1]!.url}`])).stdout.endsWith(`\n${refusal}`), {
      nodes,
    });
  });
