/**
 * The exercises of the lessons that use running nodes: a goal and a check for each. Every goal also appears word for word in its lesson,
 * which test/cmd/lesson.test.ts verifies.
 */
import { nameOf } from "../../../lib/client/doctor/cluster-status.ts";
import type { Why } from "../why.ts";
import { differing, hasStartedWithDeleted, stoppedDuringWrite, together, type ClusterView, type Missing } from "./cluster-view.ts";
import { listed } from "../../../lib/client/doctor/wording.ts";

export interface Exercise {
  /** A statement that is true once the exercise is solved. */
  readonly goal: string;
  readonly check: (view: ClusterView) => Promise<Missing>;
}

/** An exercise about one key. It is judged only when all nodes agree on the key, because until then one node knows only a part. */
function onAllNodes(goal: string, key: string, judge: (why: Why, view: ClusterView) => Missing | Promise<Missing>): Exercise {
  return {
    goal,
    async check(view) {
      const why = await view.why(key);
      return differing(why) ?? judge(why, view);
    },
  };
}

export const SEE_IT: readonly Exercise[] = [
  onAllNodes("cherry has three values, one written at each node.", "cherry", oneFromEach),
  onAllNodes("pear was deleted while a node was stopped, and is gone there too.", "pear", async (pear, view) => {
    if (pear.writes.length > 0) return "pear still exists: stop a node, and delete pear at another one";
    if (pear.gone.length === 0) return `${nameOf(view.nodes[0]!)} has no record of pear: write it, and stop a different node`;
    if (await hasStartedWithDeleted(view, pear)) return undefined;
    return "pear is gone, but no stopped node still had it: write it, stop a node, and only then delete it";
  }),
];

export const THREE_NODES: readonly Exercise[] = [
  onAllNodes("me is your name, node 2 accepted the write, and all nodes have it.", "me", (me) => {
    const [write] = me.writes;
    if (write === undefined) return "there is no key me yet";
    return write.node === "node2" ? undefined : `me was written at ${write.node}`;
  }),
  onAllNodes("user was deleted, and no node has it.", "user", (user) => {
    if (user.writes.length > 0) return `user is still ${JSON.stringify(user.value)}`;
    return user.gone.length === 0 ? "user never existed: write it, then delete it" : undefined;
  }),
];

export const A_NODE_DIES: readonly Exercise[] = [
  onAllNodes("alone was written while two of three nodes were down, and all of them have it.", "alone", (alone, view) => {
    if (alone.writes.length === 0) return "there is no key alone yet";
    const stopped = stoppedDuringWrite(view, alone).length;
    if (stopped >= 2) return undefined;
    return `${stopped === 0 ? "no node" : "only one node"} was down when alone was written: stop two, wait until the third notices, and write it again`;
  }),
  { goal: "A fourth node has the same data as the others.", check: async (view) => together(view, 4) },
];

export const WRITTEN_APART: readonly Exercise[] = [
  onAllNodes(
    "size was deleted at node 1 and changed at node 2 while the link was cut, and both show the same.",
    "size",
    async (size, view) => {
      const [write] = size.writes;
      if (write === undefined) return "size does not exist: write it again, then cut the link before you delete and change it";
      const addressOf = (name: string): string | undefined => size.holders.find((holder) => holder.name === name)?.address;
      const first = addressOf("node1");
      const second = addressOf("node2");
      if (first === undefined || second === undefined) return "the nodes must be called node1 and node2";
      const [atFirst, atSecond] = await Promise.all([view.whyAt(first, "size"), view.whyAt(second, "size")]);
      const deleted = deletedIn(atFirst);
      if (deleted.length === 0) return `size is ${JSON.stringify(size.value)}, but its previous value was not deleted at node1`;
      if (write.node !== "node2") return `size was last written at ${write.node}`;
      // Behind a cut, node 2 still has the deleted value, so there a write removes it.
      const isConcurrent = deleted.some((dot) => atSecond.gone.some((gone) => gone.dot === dot) && !deletedIn(atSecond).includes(dot));
      return isConcurrent ? undefined : "node2 had already seen the deletion when size was changed: cut the link first, and repeat both";
    },
  ),
  onAllNodes("drink is tea on both sides, written on each while the link was cut.", "drink", (drink) => {
    if (drink.value !== "tea") return drink.value === undefined ? "there is no drink yet" : `drink is ${JSON.stringify(drink.value)}`;
    return drink.writes.length < 2 ? "drink has only one write: cut the link, write it on both sides, and then join the link" : undefined;
  }),
];

export const CONFLICTS: readonly Exercise[] = [
  onAllNodes("party holds three values, one from each node.", "party", oneFromEach),
  onAllNodes("best:game shows the highest score, though a lower one came later.", "best:game", (best) => {
    const scores = best.writes.map(({ time, value }) => ({ time, value: Number(value) }));
    if (scores.length === 0) return "there is no best:game yet";
    if (scores.length === 1) return "best:game holds only one score: the last write had seen the others and replaced them";
    const latest = scores.reduce((a, b) => (a.time > b.time ? a : b));
    if (best.value !== Math.max(...scores.map(({ value }) => value))) return `best:game shows ${JSON.stringify(best.value)}`;
    return latest.value === best.value ? "the highest score was also the last one" : undefined;
  }),
];

export const DELETES: readonly Exercise[] = [
  {
    goal: "last was written after at least 500 writes and deletions at its node, which holds no more than ten keys.",
    async check({ why, nodes }) {
      const [write] = (await why("last")).writes;
      if (write === undefined) return "there is no key last yet";
      const before = Number(write.dot.split(":")[1]) - 1;
      if (before < 500) return `${write.node} had accepted only ${before} writes since it started`;
      const { keys } = nodes[0]!.status!;
      return keys > 10 ? `there are ${keys} keys` : undefined;
    },
  },
  onAllNodes("memo was deleted, and did not come back with the backup of a node that still had it.", "memo", async (memo, view) => {
    if (memo.writes.length > 0) return "memo still exists";
    if (memo.gone.length === 0) return `${nameOf(view.nodes[0]!)} has no record of memo: write it, and restore a different node`;
    if (await hasStartedWithDeleted(view, memo)) return undefined;
    return "no node was started with a folder that still had memo: write it, copy the folder, and only then delete it";
  }),
];

export const EXPIRY: readonly Exercise[] = [
  {
    goal: "invitation was written with a ttl of a minute, and now expires in an hour, without a second write.",
    async check({ read, why }) {
      const { ttl, value } = (await read("invitation")) ?? {};
      if (value === undefined) return "invitation does not exist, or has expired";
      if (ttl === undefined) return "invitation never expires";
      if (ttl <= 60 || ttl > 3_600) return `invitation expires in ${Math.round(ttl)} s`;
      const { writes, gone, holders } = await why("invitation");
      // A touch adds a term, which only the holders list. On a single node it copies the value, with the time of the write.
      const hasTerm = holders[0]!.writes!.length > writes.length;
      if (hasTerm || gone.some(({ time }) => time === writes[0]?.time)) return undefined;
      if (gone.length === 0) return "invitation had this ttl from the start: write it with a ttl of 60, and then use touch";
      return "invitation was written a second time: change its ttl with touch";
    },
  },
  {
    goal: "tries counts three failed logins that are a second apart, and expires a minute after the first.",
    async check({ read, why, nowMs }) {
      const { ttl, value } = (await read("tries")) ?? {};
      if (value === undefined) return "tries does not exist, or has expired";
      if (ttl === undefined) return `tries is ${JSON.stringify(value)}, and never expires`;
      if (ttl > 60) return `tries expires in ${Math.round(ttl)} s`;
      if (!(Number(value) >= 3)) return `tries is ${JSON.stringify(value)}`;
      const { writes, gone } = await why("tries");
      const times = [...writes, ...gone].flatMap(({ time }) => (time === undefined ? [] : Date.parse(time)));
      const logins = times.sort((a, b) => a - b).slice(-Number(value));
      if (logins.at(-1)! - logins[0]! < 1_000) return "the logins came at once: delete tries, and wait a second between the increments";
      const isRenewed = nowMs + 1_000 * ttl > logins[0]! + 60_500;
      return isRenewed ? "a later login has restarted the minute: delete tries, and give only the first increment a ttl" : undefined;
    },
  },
];

export const WATCH: readonly Exercise[] = [
  {
    goal: "orders holds the number of orders.",
    async check({ read, count }) {
      const orders = await read("orders");
      const actual = await count("order/");
      if (orders === undefined) return "there is no key orders yet";
      return Number(orders.value) === actual ? undefined : `orders is ${JSON.stringify(orders.value)}, but there are ${actual}`;
    },
  },
  {
    goal: "order/tea existed for a second, and orders counted it only meanwhile.",
    async check({ read, count, why }) {
      const tea = await why("order/tea");
      if (tea.writes.length > 0) return "order/tea still exists";
      if (tea.gone.length === 0) return "order/tea never existed";
      const actual = await count("order/");
      if (Number((await read("orders"))?.value) !== actual) return "orders does not match the number of orders";
      const wasCounted = (await why("orders")).gone.some(
        ({ time = "", value }) => time >= (tea.gone[0]!.time ?? "") && Number(value) === actual + 1,
      );
      return wasCounted ? undefined : "orders did not change while order/tea existed: let a watch update it, and write order/tea again";
    },
  },
];

export const EMBEDDING: readonly Exercise[] = [
  { goal: "A third branch has the same prices.", check: async (view) => together(view, 3) },
  onAllNodes("coffee got its price while another branch was closed, and costs the same there.", "price/coffee", (coffee, view) => {
    if (coffee.writes.length === 0) return "coffee has no price yet";
    if (stoppedDuringWrite(view, coffee).length > 0) return undefined;
    return "no branch was closed when coffee got its price: close one, wait until the others notice, and set the price again";
  }),
];

export const ONE_KEY: readonly Exercise[] = [
  {
    goal: "key1 to key10 say changed, on both nodes.",
    async check(view) {
      for (let i = 1; i <= 10; i++) {
        const value = (await view.read(`key${i}`))?.value;
        if (value !== "changed") return `key${i} is ${JSON.stringify(value)}`;
      }
      return together(view, 2);
    },
  },
  {
    goal: "key55555 is deleted, and the other 99,999 are on both nodes.",
    async check(view) {
      if ((await view.read("key55555")) !== undefined) return "key55555 still exists";
      const keys = await view.count("key");
      return keys === 99_999 ? together(view, 2) : `there are ${keys} keys`;
    },
  },
];

export const NOT_PROMISED: readonly Exercise[] = [
  onAllNodes("seat/2 has one owner, though two wanted it at the same time.", "seat/2", (seat) => {
    if (seat.writes.length === 0) return "seat/2 has no owner yet";
    if (seat.writes.length > 1) return "seat/2 has several owners: the requests went to different nodes";
    const wasSoldTwice = seat.writes[0]!.replaced.length > 0;
    return wasSoldTwice
      ? "seat/2 was sold twice, and the second write replaced the first: delete it, and write with a condition"
      : undefined;
  }),
  {
    goal: "seat/1 has one owner again, and refund/seat/1 names the other one.",
    async check({ why, read }) {
      const seat = await why("seat/1");
      const refund = await read("refund/seat/1");
      if (differing(seat) !== undefined) return differing(seat);
      if (seat.writes.length !== 1) return `seat/1 has ${seat.writes.length} owners`;
      if (refund === undefined) return "refund/seat/1 does not exist: one customer paid and got no seat";
      const isOwner = JSON.stringify(refund.value) === JSON.stringify(seat.value);
      if (isOwner) return `${JSON.stringify(refund.value)} has both the seat and the refund`;
      const hasPaid = seat.gone.some(({ value }) => JSON.stringify(value) === JSON.stringify(refund.value));
      return hasPaid ? undefined : `${JSON.stringify(refund.value)} has the refund, but never had seat/1`;
    },
  },
];

export const AGREED_KEYS: readonly Exercise[] = [
  {
    goal: "lock:report is held, and its holder has renewed it.",
    async check({ why }) {
      const lock = await why("lock:report");
      const { holder, fence } = (lock.value ?? {}) as { readonly holder?: string; readonly fence?: number };
      if (!isAgreed(lock)) return notAgreed(lock);
      if (lock.writes.length === 0) return "nobody holds lock:report";
      if (holder === undefined)
        return "lock:report holds a value that is no lock: remove it with curl -X DELETE localhost:8001/v1/kv/lock:report";
      // A renewal copies the fencing number into the value.
      return fence === undefined ? `${holder} has not renewed lock:report: repeat the request` : undefined;
    },
  },
  {
    goal: "name:sun was taken while a node was stopped, and that node is up again.",
    async check(view) {
      const name = await view.why("name:sun");
      if (!isAgreed(name)) return notAgreed(name);
      if (name.writes.length === 0) return "nobody has name:sun yet";
      if (stoppedDuringWrite(view, name).length > 0) return undefined;
      const stopped = view.nodes.filter(({ status }) => status === undefined);
      if (stopped.length > 0) return `${listed(stopped.map(nameOf))} is not running`;
      return "no node was down when name:sun was written: stop one, wait until the others notice, and write it again";
    },
  },
];

/** A missing key has no `rule`. */
function isAgreed({ because }: Why): boolean {
  return because.includes("policy of the key is agreed");
}

function notAgreed({ key }: Why): Missing {
  return `${key} is not an agreed key: start the nodes with the command of this lesson`;
}

/** The dots of the values that a deletion removed. A deletion is a dot that never had a value. */
function deletedIn({ writes, gone }: Why): string[] {
  const values = new Set([...writes, ...gone].map(({ dot }) => dot));
  return gone.filter(({ by }) => by.some((dot) => !values.has(dot))).map(({ dot }) => dot);
}

function oneFromEach(why: Why): Missing {
  const writers = [...new Set(why.writes.map(({ node }) => node))].sort();
  if (writers.length === 0) return `there is no ${why.key} yet`;
  if (writers.length < 3) return `${why.key} only has values from ${listed(writers)}: each node must write before it sees the other writes`;
  return undefined;
}
