/** With a low open-file limit, the node rejects excess connections, logs how to raise the limit, and keeps running. */
import { connect } from "node:net";
import test from "ava";
import { Capacity } from "../../lib/net/listener/capacity.ts";
import { watchOpenFiles } from "../../lib/net/listener/open-files.ts";
import { testOnLinux } from "../support/linux.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

test("the connection limit reserves descriptors for files and peers; the warning is logged at most once a minute", (t) => {
  const warnings: string[] = [];
  let nowMs = 0;
  const create = (openFilesMax: number) => {
    const capacity = new Capacity(10_000, openFilesMax);
    capacity.warn = (text) => warnings.push(text);
    const descriptors = watchOpenFiles(capacity, () => nowMs);
    t.teardown(() => descriptors.stop());
    return descriptors;
  };
  t.deepEqual(
    [64, 1_024, 4_096, Infinity].map((max) => new Capacity(10_000, max).connectionsMax),
    [32, 928, 4_000, 30_000],
  );
  create(32_768).onDropped();
  t.deepEqual(warnings, [], "no warning when the node's own limit is reached");
  const low = create(64);
  for (let i = 0; i < 3; i++) low.onDropped();
  t.is(warnings.length, 1);
  t.regex(warnings[0]!, /limit of 64 open files allows only 32 connections; .*ulimit -n 32768.*LimitNOFILE=32768/);
  nowMs = 60_000;
  low.onError(Object.assign(new Error("accept EMFILE"), { code: "EMFILE" }));
  nowMs = 120_000;
  low.onError(Object.assign(new Error("accept ENFILE"), { code: "ENFILE" }));
  t.regex(warnings[1]!, /this process has reached its open-file limit; .*ulimit/);
  t.regex(warnings[2]!, /this machine .* fs\.file-max/);
  t.is(warnings.length, 3);
});

testOnLinux("the node survives more clients than its open-file limit allows", async (t) => {
  const port = await freePort();
  const node = new NodeProcess(t, port, { folder: await temporaryFolder(t) });
  await node.start({ wrap: ["sh", "-c", 'ulimit -n 400 && exec "$@"', "sh"] });
  const sockets = Array.from({ length: 600 }, () => connect(port, "127.0.0.1").on("error", () => undefined));
  t.teardown(() => sockets.forEach((socket) => socket.destroy()));
  await waitFor("the warning in the log", () => node.lines.some((line) => /limit of 400 open files.*ulimit -n/.test(line)), {
    nodes: [node],
  });
  for (const socket of sockets) socket.destroy();
  await waitFor("the node to accept writes", () => node.client.put("a", 1).then(Boolean, () => false), { nodes: [node] });
  t.is(node.lines.filter((line) => line.includes("open files")).length, 1);
  t.is(await node.client.get("a"), 1);
});
