/** Planted bugs in membership: addresses mistaken for nodes, nodes that meet late or never, and undetected copies of a folder. */
import type { Mutant } from "./mutants-of-repair.ts";

export const PEER_MUTANTS: readonly Mutant[] = [
  {
    name: "two addresses of one node are two members",
    file: "lib/cluster/membership/membership.ts",
    find: "if (known !== undefined) {",
    replace: "if (known !== undefined && known.listed !== pinged.listed) {",
    faults: ["spelled-peers"],
  },
  {
    name: "a member is dropped when the wrong node answers at its address",
    file: "lib/cluster/replica/peer-pings.ts",
    find: "if (gossip.isWrongNode === true)",
    replace: "if (gossip.isWrongNode === true && from === pong.address)",
    faults: ["wrong-address"],
  },
  {
    name: "a member that answers at the address of another replaces it",
    file: "lib/cluster/membership/replacement.ts",
    find: "if (answer.hasCoexisted) return undefined;",
    replace: 'if (answer.hasCoexisted) return "was there before";',
    faults: ["wrong-address"],
    ring: true,
  },
  {
    name: "a new node replaces the member that has answered at its address",
    file: "lib/cluster/replica/member-exchange.ts",
    find: "return isItsAddress ? peer : undefined;",
    replace: "return peer;",
    faults: ["wrong-address"],
    ring: true,
  },
  {
    name: "a node confirms a write that was meant for another",
    file: "lib/cluster/replica/peer-pings.ts",
    find: "extras.to = member.id;",
    replace: "extras.to = undefined;",
    faults: ["wrong-address"],
  },
  {
    name: "a copied folder keeps the id of its original",
    file: "lib/cluster/replica/identity.ts",
    find: "this.#id = newIncarnation(this.#random);",
    replace: "",
    faults: ["restart-twin"],
  },
  {
    name: "the member list is never gossiped",
    file: "lib/cluster/membership/list-gossip.ts",
    find: "if (known === hash) return",
    replace: "if (known !== undefined || hash !== undefined) return",
    faults: ["different-peers"],
  },
  {
    name: "a node forms a cluster before it has met all known members",
    file: "lib/cluster/membership/admission.ts",
    find: "if (this.#deps.identity.hasId || this.isWaiting) return;",
    replace: "if (this.#deps.identity.hasId) return;",
    faults: ["different-peers", "late-start", "split"],
  },
  {
    name: "cluster identity: a node without an id is rejected",
    file: "lib/cluster/membership/cluster-identity.ts",
    find: 'if (either((one) => one.ids.length === 0)) return "together";',
    replace: 'if (a.ids.length + b.ids.length === 0) return "together";',
    faults: ["different-peers"],
  },
  {
    name: "cluster identity: a first node that lost its folder is not readmitted",
    file: "lib/cluster/membership/cluster-identity.ts",
    find: "one.isAlone && (one.isNew || one.knowsYou || other.knowsYourAddress)",
    replace: "one.isAlone && other.isJoining",
    faults: ["different-peers", "restart-empty"],
  },
  {
    name: "one peer is treated as storing no data",
    file: "lib/cluster/membership/pinger.ts",
    find: "if (!this.isCompared(ping)) return false;",
    replace: "if (!this.isCompared(ping) || peer === this.#membership.peers()[0]) return false;",
  },
  {
    name: "cluster identity: a spoke stays apart from a hub that crashed before it saved the spoke",
    file: "lib/cluster/membership/cluster-identity.ts",
    find: " || one.knowsYou || ",
    replace: " || ",
  },
];
