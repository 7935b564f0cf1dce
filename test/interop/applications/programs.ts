/** Applications from Debian's packages, each in processes of its own. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { RunningNode } from "../../../lib/server/serve.ts";
import { freePorts } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { PYTHON } from "../../torture/tools.ts";
import { FETCHED } from "../../torture/tools.ts";
import { runProgram } from "../section.ts";

/** Debian's redis-py has no RESP3, and its RQ is a major version behind. */
const NEW_PYTHON_FOLDER = join(FETCHED, "python");
export const NEW_PYTHON = join(NEW_PYTHON_FOLDER, "bin/python");

export async function installNewPython(): Promise<void> {
  if (existsSync(NEW_PYTHON)) return;
  await runProgram("micromamba", ["create", "-y", "-p", NEW_PYTHON_FOLDER, "-c", "conda-forge", "rq>=2", "redis-py>=5"]);
}

const FOLDER = "test/interop/applications";

type CommandLine = readonly [program: string, ...args: string[]];

function urlOf({ port }: RunningNode): string {
  return `redis://127.0.0.1:${port}`;
}

function environmentFor(node: RunningNode): NodeJS.ProcessEnv {
  return { ...process.env, REDIS_URL: urlOf(node), PYTHONPATH: FOLDER, PYTHONDONTWRITEBYTECODE: "1" };
}

/** Runs a server program during `use`. A failure includes the end of the program's output. */
async function whileRunning([program, ...args]: CommandLine, node: RunningNode, use: () => Promise<unknown>): Promise<void> {
  const child = spawn(program, args, { env: environmentFor(node) });
  const closed = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (part: Buffer) => (output = (output + String(part)).slice(-2_000)));
  try {
    await use();
  } catch (error) {
    throw new Error(`${(error as Error).message}\n${program} printed:\n${output}`, { cause: error });
  } finally {
    child.kill();
    const timer = setTimeout(() => child.kill("SIGKILL"), 30_000);
    await closed;
    clearTimeout(timer);
  }
}

export function useCelery(producer: RunningNode, consumer: RunningNode): Promise<void> {
  return whileRunning([PYTHON, "-m", "celery", "-A", "celery_tasks", "worker", "--concurrency=2"], consumer, () =>
    runProgram(PYTHON, [`${FOLDER}/celery_tasks.py`], { env: environmentFor(producer) }),
  );
}

export function useSidekiq(producer: RunningNode, consumer: RunningNode): Promise<void> {
  const jobs = `./${FOLDER}/sidekiq_jobs.rb`;
  return whileRunning(["sidekiq", "-r", jobs, "-c", "4"], consumer, () => runProgram("ruby", [jobs], { env: environmentFor(producer) }));
}

export function useRq(python: string, producer: RunningNode, consumer: RunningNode): Promise<void> {
  const worker = [python, "-c", "from rq.cli import main; main()", "worker", "--with-scheduler", "--url", urlOf(consumer)] as const;
  return whileRunning(worker, consumer, () => runProgram(python, [`${FOLDER}/rq_jobs.py`], { env: environmentFor(producer) }));
}

export async function useChannels(sender: RunningNode, receiver: RunningNode): Promise<void> {
  await runProgram(PYTHON, [`${FOLDER}/channel_layer.py`, urlOf(sender), urlOf(receiver)]);
}

/** The ring must be started with `--scan=slots`. */
export async function useClusterClient({ port }: Pick<RunningNode, "port">): Promise<void> {
  await runProgram(NEW_PYTHON, [`${FOLDER}/cluster_client.py`, String(port)]);
}

export async function useClusterCheck({ port }: Pick<RunningNode, "port">): Promise<void> {
  const input = Array.from({ length: 100 }, (_, n) => `SET key${n} 1\nWAIT 1 60000\n`).join("");
  await runProgram("redis-cli", ["-p", String(port)], { input });
  const report = await runProgram("redis-cli", ["--cluster", "check", `127.0.0.1:${port}`]);
  assert.match(report, /\[OK\] 100 keys in 3 masters[^]*All 16384 slots covered/);
}

export async function useLimits(first: RunningNode, second: RunningNode): Promise<void> {
  await runProgram(PYTHON, [`${FOLDER}/moving_window.py`, urlOf(first), urlOf(second)]);
}

/** Needs empty nodes, because it compares counts. */
export async function useExporter(writer: RunningNode, watched: RunningNode): Promise<void> {
  const send = (node: RunningNode, lines: string) => runProgram("redis-cli", ["-u", urlOf(node)], { input: lines });
  await send(writer, "SET a 1\nSET b 2 EX 3600\nHSET h f 1 g 2\nRPUSH jobs x y z\nSELECT 3\nZADD z 1 m\nWAIT 1 60000\n");
  await send(watched, "GET a\nGET b\nGET none\n");
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const flags = [`-redis.addr=${urlOf(watched)}`, `-web.listen-address=${address}`, "-check-single-keys=db0=jobs"];
  await whileRunning(["prometheus-redis-exporter", ...flags], watched, async () => {
    const page = await waitFor("the exporter to listen", () => fetch(`http://${address}/metrics`).catch(() => undefined));
    const lines = (await page.text()).split("\n");
    const valueOf = (name: string): number => Number(lines.find((line) => line.startsWith(`${name} `))?.slice(name.length));
    const expected = {
      redis_up: 1,
      'redis_db_keys{db="db0"}': 4,
      'redis_db_keys_expiring{db="db0"}': 1,
      'redis_db_keys{db="db3"}': 1,
      'redis_key_size{db="db0",key="jobs"}': 3,
      'redis_commands_total{cmd="get"}': 3,
    };
    assert.deepEqual(Object.fromEntries(Object.keys(expected).map((name) => [name, valueOf(name)])), expected);
    // The node runs in this process.
    const share = valueOf("redis_memory_used_rss_bytes") / process.memoryUsage.rss();
    assert.ok(share > 0.5 && share < 2 && valueOf("redis_memory_used_bytes") > 0, "the memory is that of the node's process");
  });
}
