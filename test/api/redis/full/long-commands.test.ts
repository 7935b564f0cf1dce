/** Commands of many steps let other clients in, and stay atomic. */
import { connect } from "node:net";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { QUEUED_BYTES_MIN, TRANSACTION_BYTES_MAX } from "../../../../lib/api/redis/client-memory.ts";
import { primaryStatus, startVoters } from "../../../server/primary/support.ts";
import { sendRaw } from "../../../support/http.ts";
import { startTestNode } from "../../../support/nodes.ts";
import { waitFor } from "../../../support/wait.ts";
import { compared } from "../../../support/explained.ts";

const NAMES = Array.from({ length: 20_000 }, (_, at) => `m${String(at).padStart(5, "0")}`);

async function start(t: ExecutionContext) {
  const { port } = await startTestNode(t);
  const [client, other] = [new Redis(port, "127.0.0.1"), new Redis(port, "127.0.0.1")];
  t.teardown(() => [client, other].forEach((one) => one.disconnect()));
  await Promise.all([client.sadd("s", NAMES), other.ping()]);
  /** Repeats `request` while the command runs, and returns its replies. */
  const during = async <T>(command: Promise<unknown>, request: () => Promise<T>): Promise<T[]> => {
    const replies: T[] = [];
    const state = { isRunning: true };
    void command.finally(() => (state.isRunning = false));
    while (state.isRunning) replies.push(await request());
    return replies;
  };
  return { port, client, other, during };
}

test.serial("others are answered during long reads", async (t) => {
  const { client, other, during } = await start(t);
  // A read pauses only after its turn, so it must be long on a fast machine too.
  for (const prefix of "abcd")
    await client.sadd(
      "s",
      NAMES.map((name) => prefix + name),
    );
  const reads = [
    ["SMEMBERS", "s"],
    ["SUNION", "s", "none"],
    ["SDIFF", "s", "s"],
    ["SINTERCARD", 1, "s"],
    ["ZUNION", 1, "s"],
    ["SRANDMEMBER", "s", 60_000],
    ["SORT_RO", "s", "ALPHA"],
  ];
  for (const [name, ...args] of reads) t.true((await during(client.call(String(name), args), () => other.ping())).length > 2, String(name));
});

test.serial("others are answered during long writes, and see all of one or nothing", async (t) => {
  const { client, other, during } = await start(t);
  const seen = async (command: Promise<unknown>, key: string): Promise<number[]> => {
    const counts = await during(command, () => other.scard(key));
    t.true(counts.length > 20, `${counts.length} replies`);
    return [...new Set([...counts, await other.scard(key)])];
  };
  t.deepEqual(await seen(client.sadd("t", NAMES), "t"), [0, 20_000]);
  t.deepEqual(await seen(client.spop("t", 15_000), "t"), [20_000, 5_000]);
  t.deepEqual(await seen(client.rename("s", "u"), "u"), [0, 20_000]);
});

test.serial("a long read or copy of a key that keeps changing shows one instant", async (t) => {
  const { client, other, during } = await start(t);
  let round = 0;
  // These sort before and after all others, so a read that is no snapshot finds more of the second kind.
  const addPair = () => other.sadd("s", `a${++round}`, `z${round}`);
  for (const read of [() => client.smembers("s"), () => client.copy("s", "c").then(() => client.smembers("c"))]) {
    const reading = read();
    t.true((await during(reading, addPair)).length > 1, "a write landed during the read");
    const [first, last] = await Promise.all(["a", "z"].map(async (letter) => (await reading).filter((name) => name[0] === letter).length));
    t.is(first, last);
  }
});

test.serial("of a closed connection, the reads stop and the writes run", async (t) => {
  const { port, client } = await start(t);
  const socket = connect(port, "127.0.0.1");
  socket.write(`${"SINTERCARD 1 s\r\n".repeat(200)}SET late 1\r\n`, () => socket.destroy());
  const calls = async (): Promise<number> => Number(/cmdstat_sintercard:calls=(\d+)/.exec(await client.info("commandstats"))?.[1] ?? 0);
  await waitFor("the last write", async () => (await client.get("late")) === "1");
  t.true(...compared(await calls(), "<", 10));
});

test.serial("a MULTI of 12,000 deletions runs through a follower, and the primary keeps its role", async (t) => {
  const [primary, follower] = (await startVoters(t, 3, () => ({ failoverMs: 30_000 }))).nodes;
  const client = new Redis(follower.port, "127.0.0.1");
  t.teardown(() => client.disconnect());
  const keys = NAMES.slice(0, 12_000);
  await client.mset(keys.flatMap((key) => [key, "v"]));
  const { term } = await primaryStatus(primary);
  const replies = await client.multi(keys.map((key) => ["del", key])).exec();
  t.deepEqual([replies!.filter(([, count]) => count === 1).length, await client.dbsize()], [keys.length, 0]);
  t.like(await primaryStatus(primary), { role: "primary", term });
});

test.serial("a MULTI is refused at its limit in bytes, and nothing of it runs", async (t) => {
  const { url } = await startTestNode(t);
  const commandsMax = TRANSACTION_BYTES_MAX / QUEUED_BYTES_MIN;
  const { text } = await sendRaw(url, `MULTI\r\n${"INCR n\r\n".repeat(commandsMax + 1)}EXEC\r\nGET n\r\nQUIT\r\n`);
  const replies = text.split("\r\n");
  t.is(replies.lastIndexOf("+QUEUED"), commandsMax);
  t.regex(replies.slice(commandsMax + 1).join(), /^-ERR .* limited to \d+ bytes.*,-EXECABORT .*,\$-1,\+OK,$/);
});
