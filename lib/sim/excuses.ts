/**
 * The only reasons for which a check may leave a case unjudged. A case is one key, write or node in one period, and never a whole seed.
 *
 * Each reason repeats a sentence of the manual, without its links, so the simulator excuses nothing that users are not
 * told. test/README.md says which checks use it.
 */
export const EXCUSES = {
  // Disks
  "only-copy-lost": "If only one disk holds a write, losing that disk loses the write.",
  "copy-lost": "A disk that loses a write stops being a copy of it, also if a quorum, a new node or `may-stop` has counted on it.",
  "copy-moved": "While a ring moves a partition, quorums and the order of writes may not hold for it.",
  "feed-after-loss":
    "If a disk loses writes, a reader that has seen them can keep an outdated value of their keys until those change again.",

  // Counters
  "no-zero": "So does `DEL n` beside `INCR n` on a full disk.",

  // Time
  "time-guessed": "A TTL or a lock can end early or late if it runs while a node guesses the time, as after a reboot.",
  "clocks-agree": "It can also do so if the clocks agree on another time, and the cluster follows them.",
  "time-delayed": "A node that took its time from a delayed message can be off by that delay.",
  // The paragraph before this sentence is about absent members.
  "removal-waits": "Expired values also stay on the disk until the time is confirmed and shared, and while a site's hubs are full.",

  // Members
  "cluster-renamed": "A node without peers drops its members when it starts under a new `--cluster` name.",
  "late-identity": "A late message from a machine's earlier folder can replace its present member, until the next message arrives.",
  "wrong-address": "A node with an empty folder cannot recognise a wrong address, and can take one member for the replacement of another.",

  // Primaries and voters
  "successor-lags": "A handover fails, and the primary goes on, if its successor falls so far behind that it needs a repair.",
  "majority-lost": "Acknowledged writes can be lost, and unanswered ones can appear in part, if a majority of the voters lose their disks",
  "voter-damaged": "A damaged, replaced or full disk can count as lost until its voter has caught up.",
  "history-pending": "After a conversion, the guarantees begin when `concord status` shows no pending list",
  "write-too-slow": "A write that no majority confirms within three times `--failover` can end the primary's term.",
  "unanswered-merges": "An old primary's unanswered write can still appear later, key by key.",
  "split-suspected": "After a crash during a failover, the nodes may report a split that did not happen.",
} as const;

export type Excuse = keyof typeof EXCUSES;
