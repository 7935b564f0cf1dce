/** As in Redis, a read-only token may run a script until it writes. */
import test, { type ExecutionContext } from "ava";
import { Queue } from "bullmq";
import type { ServeOptions } from "../../../../lib/server/serve.ts";
import { startCluster, startTestNode, until } from "../../../support/nodes.ts";
import { RING } from "../../../support/rings.ts";
import { clusterKeyFile, READ_TOKEN, tokenFile, WRITE_TOKEN } from "../../../support/secrets.ts";
import { PRIMARY } from "../../../server/primary/support.ts";
import { connectResp, itemsOf } from "../../redis/resp-client.ts";

const READS = "return redis.call('GET', KEYS[1])";
const WRITES = "redis.call('GET', KEYS[1]) return redis.call('SET', KEYS[1], 'changed')";
const REFUSED = /^-ERR Write commands are not allowed from read-only scripts/;

const secrets = async (t: ExecutionContext) => ({ clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });

async function logIn(t: ExecutionContext, port: number, token: string) {
  const send = await connectResp(t, port);
  await send("AUTH", token);
  return send;
}

const MODES: Readonly<Record<string, Partial<ServeOptions>>> = {
  "by default": {},
  "with a primary": PRIMARY,
  "on a ring": { ...RING, copies: 1 },
};

for (const [mode, options] of Object.entries(MODES)) {
  test(`${mode}, a read-only token's script reads at every node, and its write changes nothing`, async (t) => {
    const nodes = await startCluster(t, 2, { ...options, ...(await secrets(t)) });
    for (const [at, { port }] of nodes.entries()) {
      const [reader, writer] = [await logIn(t, port, READ_TOKEN), await logIn(t, port, WRITE_TOKEN)];
      await until("a write", async () => (await writer("SET", "k", "kept")) === "+OK", nodes);
      const load = async (script: string) => ((await reader("SCRIPT", "LOAD", `${script} -- ${at}`)) as string).slice(1);
      const [reading, writing] = [await load(READS), await load(WRITES)];
      t.deepEqual(itemsOf(await reader("script", "exists", reading)), [":1"]);
      // In one packet, so that they are pipelined.
      const calls = [
        ["eval", READS],
        ["EVALSHA", reading],
        ["EVAL", WRITES],
        ["EVALSHA", writing],
      ].map((words) => [...words, "1", "k"]);
      const piped = await Promise.all(calls.map((words) => reader(...words)));
      for (const words of [["MULTI"], ...calls]) await reader(...words);
      for (const replies of [piped, itemsOf(await reader("EXEC"))]) {
        t.deepEqual(replies.slice(0, 2), ["$kept", "$kept"]);
        for (const reply of replies.slice(2)) t.regex(reply as string, REFUSED);
      }
      t.regex((await reader("EVAL", "return redis.call('DEL', 'k')", "0")) as string, REFUSED);
      for (const word of ["FLUSH", "KILL"]) t.regex((await reader("SCRIPT", word)) as string, /^-NOPERM /);
      t.is(await writer("GET", "k"), "$kept");
      t.is(await writer("EVALSHA", writing, "1", "other"), "+OK");
    }
  });
}

test("BullMQ counts jobs with a read-only token", async (t) => {
  const { port } = await startTestNode(t, await secrets(t));
  const open = (password: string) => new Queue("mail", { connection: { host: "127.0.0.1", port, password }, skipMetasUpdate: true });
  const [writer, reader] = [open(WRITE_TOKEN), open(READ_TOKEN)];
  t.teardown(async () => {
    await Promise.all([writer.close(), reader.close()]);
  });
  await writer.add("welcome", {});
  t.like(await reader.getJobCounts(), { waiting: 1, active: 0 });
});
