/** The peer list: configured peers stay, and discovered peers are added up to a limit and forgotten when silent. */
import test from "ava";
import {
  createPeerList,
  DORMANT_AFTER_MS,
  LEARNED_MAX,
  type Membership,
  type NodeIds,
} from "../../../lib/cluster/membership/membership.ts";

const create = (...peers: string[]): Membership => createPeerList({ self: "a", instance: "aaaaaaaa", peers, timeoutMs: 1000 }, 5);
const addresses = (membership: Membership): string[] => membership.peers().map(({ address }) => address);

test("the list keeps its order and omits this node and duplicates", (t) => {
  const membership = create("c", "a", "b", "c");
  t.deepEqual(addresses(membership), ["c", "b"]);
  t.deepEqual(
    membership.peers().map(({ listed, status, name, sinceMs, isUp }) => ({ listed, status, name, sinceMs, isUp })),
    [1, 2].map(() => ({ listed: true, status: "unknown", name: "", sinceMs: 5, isUp: false })),
  );
  t.is(membership.find("b")?.address, "b");
  t.is(membership.find("a"), undefined);
});

test("an unknown address is added once; the own, a known and an empty address are not", (t) => {
  const membership = create("b");
  t.false(membership.learn("c", 9)?.listed);
  t.is(membership.find("c")?.sinceMs, 9);
  for (const address of ["c", "b", "a", ""]) t.is(membership.learn(address, 9), undefined, address);
  t.deepEqual(addresses(membership), ["b", "c"]);
});

test("discovered peers are limited, and forgetting one frees a slot", (t) => {
  const membership = create("b");
  for (let n = 0; n < LEARNED_MAX; n++) t.not(membership.learn(`s${n}`, 0), undefined);
  t.is(membership.learn("one-more", 0), undefined);
  for (const member of membership.peers()) member.lastSeenMs = 0;
  membership.find("s3")!.lastSeenMs = -1;
  membership.onTick({ wallMs: 0, monotonicMs: DORMANT_AFTER_MS });
  t.is(membership.find("s3"), undefined);
  t.not(membership.learn("one-more", 0), undefined);
});

test("a peer that is silent for too long is forgotten, unless it is configured or up", (t) => {
  const membership = create("b");
  for (const address of ["heard", "up", "silent"]) membership.learn(address, 0);
  membership.find("heard")!.lastSeenMs = 1;
  membership.find("up")!.status = "suspect";
  membership.find("silent")!.lastSeenMs = 0;
  membership.onTick({ wallMs: 0, monotonicMs: DORMANT_AFTER_MS });
  t.deepEqual(addresses(membership), ["b", "heard", "up", "silent"]);
  membership.onTick({ wallMs: 0, monotonicMs: DORMANT_AFTER_MS + 1 });
  t.deepEqual(addresses(membership), ["b", "heard", "up"]);
});

const nodeIds = (instance: string, id = ""): NodeIds => ({ instance, id });

test("two addresses of one node merge into the configured member, and an address of this node is removed", (t) => {
  const membership = create("http://b", "http://127.0.0.1:b", "http://me");
  membership.learn("http://b.local", 0);
  membership.identify("http://b.local", nodeIds("bbbbbbbb"), 0);
  t.is(membership.identify("http://b", nodeIds("bbbbbbbb"), 0).gone?.address, "http://b.local");
  t.deepEqual(addresses(membership), ["http://b", "http://127.0.0.1:b", "http://me"]);
  t.is(membership.identify("http://127.0.0.1:b", nodeIds("bbbbbbbb", "the-id--"), 0).peer?.address, "http://b");
  t.deepEqual(membership.find("http://b")?.routes, ["http://127.0.0.1:b", "http://b"]);
  t.is(membership.find("http://127.0.0.1:b"), membership.find("http://b"));
  t.is(membership.identify("http://me", nodeIds("aaaaaaaa"), 0).peer, undefined);
  t.is(membership.learn("http://me", 0), undefined, "it is not added later either");
  t.deepEqual(addresses(membership), ["http://b"]);
  t.is(membership.identify("http://b", nodeIds("b-again-", "the-id--"), 0).gone, undefined, "a restart changes the instance");
});

test("a node that returns at a new address is recognised as the same peer", (t) => {
  const membership = create("http://old");
  const before = membership.find("http://old")!;
  membership.identify("http://old", nodeIds("before--", "the-id--"), 0);
  membership.learn("http://new", 0);
  t.is(membership.identify("http://new", nodeIds("after---", "the-id--"), 0).peer, before);
  t.deepEqual([addresses(membership), before.route], [["http://old"], "http://new"]);
});

test("an address that now leads to a different node becomes a separate member", (t) => {
  const membership = create("http://b", "http://c");
  membership.identify("http://b", nodeIds("bbbbbbbb", "id-of-b-"), 0);
  membership.identify("http://c", nodeIds("bbbbbbbb", "id-of-b-"), 0);
  t.deepEqual(addresses(membership), ["http://b"]);
  t.is(membership.identify("http://c", nodeIds("cccccccc", "id-of-c-"), 0).peer?.address, "http://c");
  t.deepEqual(addresses(membership), ["http://b", "http://c"]);
  t.deepEqual(
    membership.peers().map(({ routes }) => routes),
    [["http://b"], ["http://c"]],
  );
});

test("messages go to the address where a new process answered, because another may lead to a copy of its folder", (t) => {
  const membership = create("b", "c");
  const peer = membership.identify("b", { id: "id", instance: "original" }, 0).peer!;
  peer.status = "alive";
  membership.identify("c", { id: "id", instance: "original" }, 0);
  t.deepEqual(peer.routes, ["b", "c"]);
  membership.identify("c", { id: "id", instance: "the copy" }, 0);
  t.deepEqual(peer.routes, ["c", "b"]);
});
