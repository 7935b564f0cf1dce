/** The modes in which a client's commands take different paths. */
import test, { type ExecutionContext } from "ava";
import { startSteadyVoters, startWithPrimary } from "../../server/primary/support.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, type TestNode } from "../../support/nodes.ts";
import { startRing } from "../../support/rings.ts";

export type Mode = "on one node" | "at a follower" | "on a ring" | "at a voter that follows";

/** Runs `body` once in each mode, with a node that forwards commands if the mode has any. Clusters are long tests. */
export function testInModes(
  title: string,
  body: (t: ExecutionContext, node: TestNode, mode: Mode) => Promise<void>,
  onOneNode: typeof longTest = test,
): void {
  const inMode = (declare: typeof longTest, mode: Mode, start: (t: ExecutionContext) => Promise<TestNode>): void =>
    declare(`${title}, ${mode}`, async (t) => body(t, await start(t), mode));
  inMode(onOneNode, "on one node", startTestNode);
  inMode(longTest, "at a follower", async (t) => (await startWithPrimary(t, 2))[1]);
  inMode(longTest, "on a ring", async (t) => (await startRing(t, 3))[0]!);
  inMode(longTest, "at a voter that follows", async (t) => (await startSteadyVoters(t))[1]);
}
