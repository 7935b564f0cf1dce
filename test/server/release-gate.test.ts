/** Which messages reach a node, by the level that their sender names. test/released/refusal.test.ts has the real programs. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { Context } from "../../lib/core/data/context.ts";
import { LEVEL } from "../../lib/core/wire/extras.ts";
import type { Ping } from "../../lib/core/wire/message.ts";
import { EMPTY, HostilePeer, requestOf } from "../support/hostile-peer.ts";
import { ROOT } from "../support/launch.ts";
import { startTestNode } from "../support/nodes.ts";
import { freePort } from "../support/ports.ts";

const PING: Ping = { kind: "ping", exchange: 1, name: "other", address: "", instance: "instance", summary: EMPTY };

test("the level is the minor version", (t) => {
  const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };
  t.is(LEVEL, Number(version.split(".")[1]));
});

test("a node answers the last release's level and higher ones, and refuses a lower one or none", async (t) => {
  const peer = await HostilePeer.start(t);
  // A node that waits for a peer does not rise by itself.
  const node = await startTestNode(t, { peers: [`http://127.0.0.1:${await freePort()}`] });
  const statusesAt = async (level: number | undefined) => {
    const ping = { ...PING, address: peer.url, instance: `level ${level ?? "no"}`, extras: { level } };
    const statuses: number[] = [];
    for (const message of [{ ...requestOf(new Context()), extras: { level, id: "stranger" } }, ping, ping])
      statuses.push((await peer.send(node.url, message)).status);
    return statuses;
  };
  for (const level of [undefined, LEVEL - 2]) t.deepEqual(await statusesAt(level), [204, 204, 426]);
  t.is(node.lines.filter((line) => line.includes("exchanges no data with other")).length, 2);
  for (const level of [LEVEL - 1, LEVEL + 1]) t.deepEqual(await statusesAt(level), [200, 200, 200]);
});
