/** `concord import --from` against a real redis-server. */
import { spawn } from "node:child_process";
import { tmpdir } from "node:os";
import test from "ava";
import { createClient } from "redis";
import { importCommand } from "../../cmd/commands/files/import.ts";
import { startTestNode } from "../support/nodes.ts";
import { freePorts } from "../support/ports.ts";
import { needTool } from "../torture/tools.ts";
import { runWithStreams } from "./terminal.ts";

test("one database is copied; other databases, converted types and unsupported types are reported", async (t) => {
  needTool("redis-server");
  const [port] = await freePorts(1);
  const server = spawn("redis-server", ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--dir", tmpdir()], {
    stdio: "ignore",
  });
  t.teardown(() => server.kill());
  const url = `redis://127.0.0.1:${port}`;
  // The client reconnects until the server listens.
  const redis = await createClient({ url })
    .on("error", () => undefined)
    .connect();
  const commands = ["SET version 1.10", "RPUSH queue a 007", "ZADD ranks inf top 1.5 low", "XADD events * a 1", "SELECT 2", "MSET x 1 y 2"];
  for (const command of commands) await redis.sendCommand(command.split(" "));
  redis.destroy();
  const node = await startTestNode(t, {});
  const { exitCode, stderr } = await runWithStreams(importCommand, [`--from=${url}`, `--node=${node.url}`]);
  const held = node.kv.list({ limit: 10 }).entries.map(({ key, value }) => `${key} ${Buffer.from(value.value).toString()}`);
  t.deepEqual([exitCode, held], [1, ['queue ["a","007"]', 'ranks {"low":1.5,"top":"inf"}', "version 1.10"]]);
  t.regex(stderr, /warning: keys in database 2 were not imported; end the URL with \/2 for them \(2\)/);
  t.regex(stderr, /warning: lists were imported as JSON arrays \(1\)/);
  t.regex(stderr, /refused: key "events": the Redis type stream is not supported/);
  t.notRegex(stderr, /database 0/);
});
