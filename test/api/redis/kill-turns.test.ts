/** CLIENT KILL shares the event loop, because closing thousands of sockets takes most of a second. */
import test from "ava";
import { TURN } from "../../../lib/runtime/turns.ts";
import { CLIENT } from "../../../lib/api/redis/introspection/client.ts";
import type { Session } from "../../../lib/api/redis/session-types.ts";

test.serial("CLIENT KILL pauses between its victims when its turn is over", async (t) => {
  TURN.endsAfterEachStep = true;
  t.teardown(() => (TURN.endsAfterEachStep = false));
  let closed = 0;
  const victims = Array.from({ length: 5 }, () => ({ subscriptions: { count: 0 }, disconnect: () => closed++ }));
  const session = { checkWriter: () => undefined, about: { clients: () => victims } } as unknown as Session;
  const closedInFirstTurn = new Promise((resolve) => setImmediate(() => resolve(closed)));
  const args = ["KILL", "TYPE", "normal"].map((word) => Buffer.from(word));
  t.deepEqual([await CLIENT.run(session, args), await closedInFirstTurn, closed], [5, 1, 5]);
});
