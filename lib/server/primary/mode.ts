/** All that a node needs only with a primary (../modes.ts). */

export { primaryPartOf } from "./part.ts";
export { createSentinel } from "./sentinel.ts";
export { watchVoters } from "./voter-watch.ts";
