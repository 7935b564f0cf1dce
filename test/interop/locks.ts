/** Lock libraries for Redis, unchanged, with each client on another node of a cluster whose keys under lock: are agreed. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { AgreeGroup, type AgreeNode } from "../support/agree-group.ts";
import { withTeardown } from "../support/teardown.ts";
import { load, runChecks, type Section } from "./section.ts";

export const section: Section = {
  what: "lock libraries on agreed keys, against three nodes",
  debian: { "etcd-server": ["etcd", "--version"], "python3-redis": ["/usr/bin/python3", "-c", "import redis"] },
  npm: { redlock: "4.2.0", "redlock-5": "npm:redlock@5.0.0-beta.2" },
  run: (print) =>
    withTeardown(async (t) => {
      const [group, ...nodes] = await AgreeGroup.start(t, 3);
      await group.check(nodes);
      const clients = nodes.map(({ port }) => new Redis({ host: "127.0.0.1", port }));
      t.teardown(() => clients.forEach((client) => client.disconnect()));
      return runChecks(
        [
          { name: "redlock 4: one winner, exclusion, extension, expiry", run: () => useRedlock("redlock", clients) },
          { name: "redlock 5: the same", run: () => useRedlock("redlock-5", clients) },
          { name: "redis-py's Lock: one winner, exclusion, extension, expiry", run: () => usePython(nodes) },
        ],
        print,
      );
    }),
};

interface Lock {
  extend(ms: number): Promise<Lock>;
}

interface Redlock {
  acquire(keys: readonly string[], ms: number): Promise<Lock>;
  release(lock: Lock): Promise<unknown>;
}

type RedlockClass = new (clients: readonly Redis[], options: { retryCount: number; retryDelay?: number; retryJitter?: number }) => Redlock;

const LONG_MS = 60_000;
const ROUNDS = 20;

async function useRedlock(name: string, clients: readonly Redis[]): Promise<void> {
  const { default: exported } = await load<{ default: RedlockClass | { default: RedlockClass } }>(name);
  const Redlock = "default" in exported ? exported.default : exported;
  const keys = [`lock:${name}`];
  const eager = clients.map((client) => new Redlock([client], { retryCount: 0 }));
  const patient = clients.map((client) => new Redlock([client], { retryCount: 2_000, retryDelay: 10, retryJitter: 10 }));
  for (let round = 0; round < ROUNDS; round++) {
    const results = await Promise.allSettled(eager.map((one) => one.acquire(keys, LONG_MS)));
    const won = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
    assert.equal(won.length, 1, `${won.length} winners of one race`);
    await eager[round % eager.length]!.release(won[0]!);
  }

  let count = 0;
  const addUp = async (redlock: Redlock, at: number): Promise<void> => {
    for (let round = 0; round < ROUNDS; round++) {
      const lock = await redlock.acquire([...keys, `lock:${name}:second`], LONG_MS);
      const before = count;
      await sleep(2);
      count = before + 1;
      // A patient client would repeat a failed release thousands of times.
      await eager[at]!.release(lock);
    }
  };
  await Promise.all(patient.map(addUp));
  assert.equal(count, ROUNDS * clients.length);

  const extended = await (await eager[0]!.acquire(keys, 2_000)).extend(LONG_MS);
  await sleep(2_500);
  await assert.rejects(eager[1]!.acquire(keys, LONG_MS));
  await eager[0]!.release(extended);
  const abandoned = await eager[0]!.acquire(keys, 1_000);
  await patient[1]!.acquire(keys, LONG_MS);
  await assert.rejects(eager[0]!.release(abandoned));
  await assert.rejects(eager[2]!.acquire(keys, LONG_MS));
}

const PYTHON = `
import sys, time, redis
from concurrent.futures import ThreadPoolExecutor
nodes = [redis.Redis(host="127.0.0.1", port=int(port)) for port in sys.argv[1:]]
pool = ThreadPoolExecutor(len(nodes))
for _ in range(${ROUNDS}):
    locks = [node.lock("lock:py", timeout=60, thread_local=False) for node in nodes]
    won = list(pool.map(lambda lock: lock.acquire(blocking=False), locks))
    assert won.count(True) == 1, won
    assert [lock.owned() for lock in locks] == won and all(lock.locked() for lock in locks)
    locks[won.index(True)].release()

count = 0
def add_up(node):
    global count
    for _ in range(${ROUNDS}):
        with node.lock("lock:py", timeout=60, sleep=0.01, blocking_timeout=30):
            before = count
            time.sleep(0.002)
            count = before + 1
list(pool.map(add_up, nodes))
assert count == ${ROUNDS} * len(nodes), count

first, second = nodes[0].lock("lock:py", timeout=2), nodes[1].lock("lock:py", timeout=60, blocking_timeout=30)
assert first.acquire() and first.extend(60)
time.sleep(2.5)
assert not second.acquire(blocking=False) and 55000 < nodes[2].pttl("lock:py") < 62000
assert first.reacquire() and second.acquire()
try:
    first.release()
    sys.exit("an expired lock was released")
except redis.exceptions.LockNotOwnedError:
    second.release()
`;

async function usePython(nodes: readonly AgreeNode[]): Promise<void> {
  await promisify(execFile)("/usr/bin/python3", ["-c", PYTHON, ...nodes.map(({ port }) => String(port))], { timeout: 120_000 }).catch(
    ({ stderr }: { stderr: string }) => assert.fail(stderr.trim().split("\n").slice(-3).join(" ")),
  );
}
