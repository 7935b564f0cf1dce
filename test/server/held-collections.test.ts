/** What an operator is told about the expired keys that wait for a member. */
import test from "ava";
import { formatIncarnation } from "../../lib/core/data/dot.ts";
import { attentionOfHeld, attentionOfLevel } from "../../lib/server/observability/attention.ts";

const held = [{ id: "old-node", name: "n2", contactMs: 0, count: 1 }];
const row = { id: "old-node", name: "n2", instance: "", version: 1, belongs: "here", hasJoined: false, addresses: [] } as const;

test("a member that holds expired keys is reported after ten minutes", (t) => {
  t.deepEqual(attentionOfHeld(held, [row], 600_000), []);
  t.regex(attentionOfHeld(held, [row], 600_001).join(), /keeps 1 expired key or field on .* concord forget n2$/);
});

test("a member that holds the cluster level back is reported after ten minutes", (t) => {
  const behind = [{ ...held[0]!, member: undefined }];
  t.deepEqual([attentionOfLevel(behind, [row], 600_000), attentionOfLevel([], [row], 600_001)], [[], []]);
  t.regex(attentionOfLevel(behind, [row], 600_001).join(), /because n2 may run an older version\. .* concord forget n2$/);
});

test("the advice names the member by its id if a new node has taken its name", (t) => {
  const [text] = attentionOfHeld(held, [row, { ...row, id: "new-node" }], 600_001);
  t.is(text!.split(" ").at(-1), formatIncarnation("old-node"));
});
