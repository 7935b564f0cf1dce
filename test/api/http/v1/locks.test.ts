import test from "ava";
import { ConcordError } from "../../../../lib/core/errors.ts";
import { send } from "../../../support/http.ts";
import { startTestNode } from "../../../support/nodes.ts";
import { createDouble, routerOver } from "../../../support/remote-double.ts";

test("a lock request retries a few conflicts, and answers 503 if they do not end", async (t) => {
  const holder = createDouble((await startTestNode(t)).kv, "agreed");
  const { url } = await startTestNode(t, { router: routerOver([holder], () => holder) });
  const statusAfter = async (conflicts: number, method: string, query = ""): Promise<number> => {
    holder.before = async (call) => {
      if (call === "write" && conflicts-- > 0) throw new ConcordError("condition-failed", "the key has changed");
    };
    return (await send(url, method, `/v1/locks/a?holder=ada${query}`)).status;
  };
  t.is(await statusAfter(100, "PUT", "&ttl=600"), 503);
  t.is(await statusAfter(3, "PUT", "&ttl=600"), 200);
  t.is(await statusAfter(100, "DELETE"), 503);
  t.is(await statusAfter(3, "DELETE"), 200);
});
