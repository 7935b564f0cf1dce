/**
 * `npm run bench -- serf`: compares failure detection with serf. Measures the idle traffic of five nodes, and how soon four notice that the
 * fifth was killed. Requires `apt-get install serf` and an otherwise idle loopback interface, for example under `unshare -rn`.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const NODES = 5;
const SETTLE_MS = 12_000;
const QUIET_MS = 30_000;
const ROUNDS = Number(process.argv[3] ?? 3);

interface Kind {
  readonly name: string;
  start(at: number, folder: string): ChildProcess;
  /** The log line that reports the failure. */
  readonly down: RegExp;
}

const KINDS: readonly Kind[] = [
  {
    name: "Concord",
    start: (at, folder) => {
      const ports = Array.from({ length: NODES }, (_, i) => 18_301 + i);
      const peers = ports.map((port) => `http://localhost:${port}`).join(",");
      return spawn(process.execPath, [
        "dist/cmd/main.js",
        "serve",
        `--port=${ports[at]}`,
        `--peers=${peers}`,
        `--data=${join(folder, String(at))}`,
      ]);
    },
    down: /Peer \S+ is down/,
  },
  {
    name: "serf",
    start: (at) => {
      const joins = at === 0 ? [] : ["-retry-join=127.0.0.1:18311", "-retry-interval=1s"];
      return spawn("serf", ["agent", `-node=n${at}`, `-bind=127.0.0.1:${18_311 + at}`, `-rpc-addr=127.0.0.1:${18_321 + at}`, ...joins]);
    },
    down: /EventMemberFailed/,
  },
];

export async function run(): Promise<void> {
  const rows: Record<string, string | number>[] = [];
  for (let round = 0; round < ROUNDS; round++) for (const kind of KINDS) rows.push(await measure(kind));
  console.table(rows);
}

async function measure(kind: Kind): Promise<Record<string, string | number>> {
  const { name, down } = kind;
  const folder = await mkdtemp(join(tmpdir(), "concord-serf-"));
  const children = Array.from({ length: NODES }, (_, at) => kind.start(at, folder));
  try {
    await sleep(SETTLE_MS);
    const before = loopbackBytes();
    await sleep(QUIET_MS);
    const bytes = Math.round((loopbackBytes() - before) / (QUIET_MS / 1_000) / NODES);
    const others = children.slice(0, -1);
    const noticed = Promise.all(others.map((child) => waitForOutput(child, down)));
    const killedMs = performance.now();
    children.at(-1)!.kill("SIGKILL");
    await noticed;
    return { name, "detected by all (s)": ((performance.now() - killedMs) / 1_000).toFixed(2), "bytes/s per node": bytes };
  } finally {
    for (const child of children) child.kill("SIGKILL");
    await rm(folder, { recursive: true, force: true });
  }
}

function waitForOutput({ stdout }: ChildProcess, pattern: RegExp): Promise<void> {
  return new Promise((resolve) => stdout!.on("data", (text: Buffer) => void (pattern.test(text.toString()) && resolve())));
}

/** Includes the headers of all network layers. */
function loopbackBytes(): number {
  return Number(/^\s*lo:\s*(\d+)/m.exec(readFileSync("/proc/net/dev", "utf8"))?.[1]);
}
