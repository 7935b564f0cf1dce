/** A version token does not bring back a member that was removed after the read. A store with gaps refuses such a token altogether. */
import test from "ava";
import { createDrivenNode } from "../../support/driven-nodes.ts";
import { change, jsonAt, remove, restarted, set, write } from "./support.ts";

test("a token does not write a removed member again after the node has forgotten the removal", async (t) => {
  const before = await createDrivenNode("a");
  for (const name of ["m0", "m1", "m2"]) await change(before, "set", set(name));
  const { token } = before.kv.get("k")!;
  await change(before, "set", remove("m1"));
  const node = await restarted(before);
  const put = (members: readonly string[]) => write(node, { value: Buffer.from(JSON.stringify(members)), token });
  await t.throwsAsync(put(["m0", "m1", "m2"]), { code: "condition-failed", message: /has lost members since/ });
  await put(["m0"]);
  t.deepEqual(jsonAt(node), ["m0"]);
});
