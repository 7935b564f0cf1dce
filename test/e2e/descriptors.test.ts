/** A process that may have few files open: who is turned away is told in the log what to do, and the node goes on. */
import { connect } from "node:net";
import test from "ava";
import { watchOpenFiles } from "../../lib/net/listener/open-files.ts";
import { freePorts, temporaryFolder, TestNode, waitFor } from "./support.ts";

test("connections leave room for files and peers; what is said once is not said again for a minute", (t) => {
  const told: string[] = [];
  let nowMs = 0;
  const create = (openFilesMax: number) => {
    const descriptors = watchOpenFiles({ connectionsWanted: 2_000, openFilesMax, warn: (text) => told.push(text), nowMs: () => nowMs });
    t.teardown(() => descriptors.stop());
    return descriptors;
  };
  t.deepEqual(
    [64, 1_024, 4_096, Infinity].map((max) => create(max).connectionsMax),
    [32, 896, 2_000, 2_000],
  );
  create(4_096).turnedAway();
  t.deepEqual(told, [], "that is the node's own limit");
  const low = create(64);
  for (let i = 0; i < 3; i++) low.turnedAway();
  t.is(told.length, 1);
  t.regex(told[0]!, /limit of 64 open files allows only 32 connections; .*ulimit -n 4096.*LimitNOFILE=4096/);
  nowMs = 60_000;
  low.refused(Object.assign(new Error("accept EMFILE"), { code: "EMFILE" }));
  nowMs = 120_000;
  low.refused(Object.assign(new Error("accept ENFILE"), { code: "ENFILE" }));
  t.regex(told[1]!, /this process has reached its open-file limit; .*ulimit/);
  t.regex(told[2]!, /this machine .* fs\.file-max/);
  t.is(told.length, 3);
});

test("more clients than a process may have files open", async (t) => {
  t.timeout(180_000);
  const [port = 0] = await freePorts(1);
  const node = new TestNode(t, port, { folder: await temporaryFolder(t) });
  await node.start({ wrap: ["sh", "-c", 'ulimit -n 400 && exec "$@"', "sh"] });
  const crowd = Array.from({ length: 600 }, () => connect(port, "127.0.0.1").on("error", () => undefined));
  t.teardown(() => crowd.forEach((socket) => socket.destroy()));
  await waitFor("the log to say what to do", () => node.lines.some((line) => /limit of 400 open files.*ulimit -n/.test(line)), {
    nodes: [node],
  });
  for (const socket of crowd) socket.destroy();
  await waitFor("it to take writes", () => node.client.put("a", 1).then(Boolean, () => false), { nodes: [node] });
  t.is(node.lines.filter((line) => line.includes("open files")).length, 1);
  t.is(await node.client.get("a"), 1);
});
