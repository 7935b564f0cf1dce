/** The program's globals are its own. A process of its own: other tests have servers of hono, which replace them. */
import test from "ava";
import { createNode } from "../../../lib/server/embedded.ts";
import { startTestNode } from "../../support/nodes.ts";

test("a node leaves what is global in its program as it was", async (t) => {
  const own = await createNode();
  t.teardown(() => own.stop());
  const { url } = await startTestNode(t);
  const answer = await fetch(`${url}/ping`);
  t.true(answer instanceof Response);
  t.deepEqual(await answer.json(), { message: "pong" });
  t.true((await own.fetch(new Request("http://inside/ping"))) instanceof Response);
  t.is(Object.getPrototypeOf(Response), Function.prototype, "a replacement is derived from the platform's");
  t.is(Object.getPrototypeOf(Request), Function.prototype);
});
