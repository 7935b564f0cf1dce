/** Planted bugs in the feed (lib/core/feed/PROTOCOL.md). */
import type { Mutant } from "./mutants-of-repair.ts";

export const FEED_MUTANTS: readonly Mutant[] = [
  {
    name: "the feed stores no names of deleted keys",
    file: "lib/core/feed/store-feed.ts",
    find: "    this.log?.add(deletion);\n",
    replace: "",
    readers: true,
  },
  {
    name: "the feed tells live readers of no write",
    file: "lib/core/feed/store-feed.ts",
    find: "    this.#keys?.push(key);\n",
    replace: "",
    readers: true,
  },
  {
    name: "the feed passes over deletions that came without names",
    file: "lib/core/feed/store-feed.ts",
    find: "    this.log?.forget(dots);\n",
    replace: "",
    readers: true,
  },
  {
    name: "the feed issues no notices",
    file: "lib/core/feed/store-feed.ts",
    find: "return this.isServed && this.#store.history === undefined;",
    replace: "return false;",
    test: ["core/feed/feed.laws", "that a repair has removed it"],
  },
];
