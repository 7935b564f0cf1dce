/** KEYS, SCAN and RANDOMKEY in a script see one state, and do not keep it from finishing. */
import test from "ava";
import { startTestNode } from "../../../support/nodes.ts";
import { testInModes } from "../../redis/modes.ts";
import { connectResp, itemsOf } from "../../redis/resp-client.ts";

const COUNTS = {
  KEYS: "#redis.call('KEYS', ARGV[1] .. '*')",
  SCAN: "#redis.call('SCAN', 0, 'MATCH', ARGV[1] .. '*', 'COUNT', 100)[2]",
};

const admitting = (isFull: string): string => `if ${isFull} then return 0 end redis.call('SET', KEYS[1], 1) return 1`;

testInModes("ten clients get three seats", async (t, node) => {
  const clients = await Promise.all(Array.from({ length: 10 }, () => connectResp(t, node.port)));
  for (const [name, count] of Object.entries(COUNTS))
    for (let round = 0; round < 4; round++) {
      const prefix = `{${name}${round}}:`;
      // A script of its own keeps each client out of the others' commit.
      const take = (at: number): string[] => ["EVAL", `${admitting(`${count} >= 3`)} -- ${round} ${at}`, "1", `${prefix}${at}`, prefix];
      const replies = await Promise.all(clients.map((send, at) => send(...take(at))));
      t.deepEqual(replies.toSorted(), [...Array<string>(7).fill(":0"), ":1", ":1", ":1"], prefix);
    }
});

test("of ten scripts inside MULTI that find no RANDOMKEY, one creates a key", async (t) => {
  const { port } = await startTestNode(t);
  const clients = await Promise.all(Array.from({ length: 10 }, () => connectResp(t, port)));
  const create = (at: number): string[] => ["EVAL", admitting("redis.call('RANDOMKEY')"), "1", `k${at}`];
  const lines = (at: number): string[][] => [["SELECT", "3"], ["WATCH", `k${at}`], ["MULTI"], create(at), ["EXEC"]];
  await Promise.all(clients.flatMap((send, at) => lines(at).map((words) => send(...words))));
  t.is(itemsOf(await clients[0]!("KEYS", "*")).length, 1);
});

test("beside writers that never pause, a script finishes, and its two listings agree", async (t) => {
  const { port } = await startTestNode(t);
  let isDone = false;
  const write = async (writer: number): Promise<void> => {
    const send = await connectResp(t, port);
    for (let at = 0; !isDone; at++) await send("SET", `busy:${writer}:${at}`, "1", "PX", at % 2 === 0 ? "20" : "600000");
  };
  const writers = [0, 1, 2].map(write);
  const send = await connectResp(t, port);
  const lasting = "#redis.call('KEYS', 'busy:*[13579]')";
  const difference = `local before = ${lasting} for i = 1, 50 do redis.call('GET', 'other') end local more = ${lasting} - before`;
  for (let round = 0; round < 5; round++) {
    t.is(await send("EVAL_RO", `${difference} return more`, "0"), ":0");
    t.is(await send("EVAL", `${difference} return redis.call('INCRBY', 'more', more)`, "0"), ":0");
  }
  isDone = true;
  await Promise.all(writers);
});
