/** The library must not change the program's globals. This needs its own process, because Hono servers in other tests replace them. */
import test from "ava";
import { createNode } from "../../../lib/server/embedded.ts";
import { startTestNode } from "../../support/nodes.ts";
import { satisfying } from "../../support/explained.ts";

test("a node leaves the global Request and Response unchanged", async (t) => {
  const own = await createNode({ memory: true });
  t.teardown(() => own.stop());
  const { url } = await startTestNode(t);
  const answer = await fetch(`${url}/ping`);
  t.true(...satisfying(answer, (reply) => reply instanceof Response));
  t.deepEqual(await answer.json(), { message: "pong" });
  t.true(...satisfying(await own.fetch(new Request("http://inside/ping")), (reply) => reply instanceof Response));
  t.is(Object.getPrototypeOf(Response), Function.prototype, "a replacement would extend the native class");
  t.is(Object.getPrototypeOf(Request), Function.prototype);
});
