/** When a follower that has refused a value stops reporting a full disk. */
import test from "ava";
import { Room } from "../../../lib/cluster/primary/voters/room.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import { REFUSED_AS_FULL } from "../../../lib/core/rows/disk-space.ts";
import { openTestStore } from "../../support/stores.ts";

const REFUSAL: Output = { type: "event", event: { kind: "refused", peer: "a", reason: "no-room", why: REFUSED_AS_FULL } };

test("a refusal is over when the copy is at the primary's point, even if no later point follows", async (t) => {
  const { store } = await openTestStore("b");
  const history = store.keepHistory();
  store.lineage.join("history1");
  history.lead(() => ({ term: 1, id: "aaaaaaaa", position: 5 }));
  history.stopLeading();
  const point = history.point!;
  const room = new Room(store);
  room.afterStep(history, point, [REFUSAL]);
  room.afterStep(history, undefined, []);
  room.afterStep(history, { ...point, position: 6 }, []);
  t.true(room.lacksSpace);
  room.afterStep(history, point, []);
  t.false(room.lacksSpace);
});
