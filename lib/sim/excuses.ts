/**
 * The only reasons for which a check may leave a case unjudged. A case is one key, write or node in one period, and never a whole seed.
 *
 * Each reason repeats a sentence of examples/manual/guarantees.md, without its links, so the simulator excuses nothing that users are not
 * told. test/README.md says which checks use it.
 */
export const EXCUSES = {
  // Disks
  "only-copy-lost": "If only one disk holds a write, losing that disk loses the write.",

  // Time
  "time-guessed": "With wrong clocks, a lock or a TTL can end early",

  // Primaries and voters
  "majority-lost": "Acknowledged writes can be lost if a majority of the voters lose their disks",
} as const;

export type Excuse = keyof typeof EXCUSES;
