/** Which messages reach a node, by the level that their sender names. test/released/refusal.test.ts has the real programs. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { Context } from "../../lib/core/data/context.ts";
import { LEVEL } from "../../lib/core/wire/extras.ts";
import type { Ping } from "../../lib/core/wire/message.ts";
import { UnstatedLevels } from "../../lib/core/wire/release-13.ts";
import { EMPTY, HostilePeer, requestOf } from "../support/hostile-peer.ts";
import { ROOT } from "../support/launch.ts";
import { startTestNode } from "../support/nodes.ts";

const PING: Ping = { kind: "ping", exchange: 1, name: "other", address: "", instance: "instance", summary: EMPTY };

test("the level is the minor version", (t) => {
  const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };
  t.is(LEVEL, Number(version.split(".")[1]));
});

test("a node answers the last release's level and higher ones, and refuses a lower one", async (t) => {
  const [node, peer] = [await startTestNode(t), await HostilePeer.start(t)];
  const statusesAt = async (level: number | undefined) => {
    const ping = { ...PING, address: peer.url, extras: { level } };
    const messages = [{ ...requestOf(new Context()), extras: { level, id: "stranger" } }, ...(level === undefined ? [] : [ping, ping])];
    const statuses: number[] = [];
    for (const message of messages) statuses.push((await peer.send(node.url, message)).status);
    return statuses;
  };
  t.deepEqual(await statusesAt(undefined), [204], "a request without a level waits for its sender's ping");
  t.deepEqual(await statusesAt(LEVEL - 2), [204, 204, 426]);
  t.is(node.lines.filter((line) => line.includes("exchanges no data with other")).length, 1);
  for (const level of [LEVEL - 1, LEVEL + 1]) t.deepEqual(await statusesAt(level), [200, 200, 200]);
});

test("a node that cannot be asked for its version passes as a spoke, but its direct pong waits for an answer", async (t) => {
  const statuses = [503, 503, 200];
  const body = Buffer.from(JSON.stringify({ name: "other", version: "0.12.0" }));
  const requestStatus = async () => ({ status: statuses.shift()!, body });
  const levels = new UnstatedLevels({ requestStatus, clusterIds: () => [], isPinged: () => true });
  const passed: string[] = [];
  for (const kind of ["ping", "ping", "pong", "pong", "ping"] as const) {
    levels.whenAsked("http://other", { ...PING, kind }, () => passed.push(`${kind} ${levels.ofPing(PING)}`));
    await new Promise(setImmediate);
  }
  t.deepEqual([passed, statuses], [["ping 13", "ping 13", "pong 12", "ping 12"], []]);
});
