/** The lessons in order, each with its folder under examples/ and its exercises. */
import {
  A_NODE_DIES,
  AGREED_KEYS,
  CONFLICTS,
  DELETES,
  EMBEDDING,
  EXPIRY,
  NOT_PROMISED,
  ONE_KEY,
  SEE_IT,
  THREE_NODES,
  WATCH,
  WRITTEN_APART,
  type Exercise,
} from "./exercises.ts";
import { CUT_CABLE, QUEUE } from "./queue-exercises.ts";
import { RING } from "./ring-exercises.ts";

export interface Lesson {
  readonly title: string;
  readonly folder: string;
  /** Undefined for the lesson that checks a file instead of running nodes (own-rule.ts). */
  readonly exercises: readonly Exercise[] | undefined;
}

/** Numbered from 0. */
export const LESSONS: readonly Lesson[] = [
  { title: "See it", folder: "00-see-it", exercises: SEE_IT },
  { title: "Three nodes", folder: "01-three-nodes", exercises: THREE_NODES },
  { title: "A node dies", folder: "02-a-node-dies", exercises: A_NODE_DIES },
  { title: "Written apart", folder: "03-written-apart", exercises: WRITTEN_APART },
  { title: "Conflicts, and why", folder: "04-conflicts", exercises: CONFLICTS },
  { title: "Deletes that stay deleted", folder: "05-deletes-that-stay-deleted", exercises: DELETES },
  { title: "Expiry", folder: "06-expiry", exercises: EXPIRY },
  { title: "Watch", folder: "07-watch", exercises: WATCH },
  { title: "Embedding", folder: "08-embedding", exercises: EMBEDDING },
  { title: "One key in a hundred thousand", folder: "09-one-key-in-a-hundred-thousand", exercises: ONE_KEY },
  { title: "What it does not promise", folder: "10-what-it-does-not-promise", exercises: NOT_PROMISED },
  { title: "Your own merge rule", folder: "11-your-own-merge-rule", exercises: undefined },
  { title: "Agreed keys", folder: "12-agreed-keys", exercises: AGREED_KEYS },
  { title: "More than one machine holds", folder: "13-more-than-one-machine-holds", exercises: RING },
  { title: "A queue through a failover", folder: "14-a-queue-through-a-failover", exercises: QUEUE },
  { title: "A cut cable, and voters", folder: "15-a-cut-cable-and-voters", exercises: CUT_CABLE },
];
