/** Planted bugs that only a star of shops shows (lib/sim/generate/shops.ts). Each undoes one rule. */
import type { Mutant } from "./mutants-of-repair.ts";

export const SHOP_MUTANTS: readonly Mutant[] = [
  {
    name: "shops: a poller replaces a member with another name",
    file: "lib/cluster/membership/replacement.ts",
    find: "if (isPolled && row.name !== answer.name) return undefined;",
    replace: "",
  },
  {
    name: "shops: twins that cannot meet keep one id",
    file: "lib/cluster/membership/member-list.ts",
    find: "if (row === undefined || this.#hasLeft) return undefined;",
    replace: "if (row === undefined || this.#hasJoined) return undefined;",
  },
  {
    name: "shops: twins with different names wait until they have overridden each other",
    file: "lib/cluster/membership/member-list.ts",
    find: "return isRenamed || (",
    replace: "return (",
  },
  {
    name: "shops: a twin shares the route of the one that has taken a new id",
    file: "lib/cluster/node/reverse-poll.ts",
    find: "isTaken ? instance : id",
    replace: "id",
  },
  {
    name: "shops: a restored hub knows no members",
    file: "lib/cluster/replica/member-exchange.ts",
    find: " ?? pings.backedUp?.map(rowFromBackup) ?? []",
    replace: " ?? []",
  },
  {
    name: "shops: a spoke's contacts outlast its hub",
    file: "lib/cluster/replica/member-exchange.ts",
    find: 'if (joins && belongs !== "left"',
    replace: 'if (joins && belongs === "left"',
  },
  {
    name: "shops: a hub leaves the expired collections to their writers",
    file: "lib/cluster/expiry/sweep.ts",
    find: "this.#deps.hasSpokes() || ",
    replace: "",
  },
];
