/** The searches of voters.pml, which explains the bounds and names the rules. Each takes under a minute of CPU. */

export const MODEL = "test/model/voters.pml";

export interface Search {
  readonly of: string;
  /** With all rules on, no state within these bounds may break the promise. */
  readonly bounds: string;
  /** Without any one of these rules, some state within the same bounds must. */
  readonly rules?: readonly string[];
  /** The good runs that must be possible within them. */
  readonly witnesses?: readonly string[];
}

export const SEARCHES: readonly Search[] = [
  {
    of: "three voters through two elections",
    bounds: "CLAIMS=3 WRITES=2",
    rules: ["RESTRICTION", "MONOTONE", "RECORD", "DIGEST", "UNDO", "KEEP_POINT", "MAJORITY"],
    witnesses: ["FAILOVER", "SAME_TERM"],
  },
  { of: "three voters through three elections", bounds: "CLAIMS=4 WRITES=2", rules: ["ID_ORDER", "OWN_CLAIM"] },
  { of: "an emptied disk, and one election", bounds: "CLAIMS=2 WIPES=1 EPOCHS=2", rules: ["EMPTY", "STORED"], witnesses: ["RECOVERY"] },
  { of: "an emptied disk, and two elections", bounds: "CLAIMS=3 WIPES=1 EPOCHS=1", rules: ["CATCH_UP"] },
  { of: "two attempts to empty a disk", bounds: "CLAIMS=2 WIPES=2 EPOCHS=0", rules: ["MINORITY"] },
  { of: "a broken last record", bounds: "CLAIMS=3 TEARS=1", rules: ["DOUBT", "OWN_DOUBT", "FRESH"] },
  { of: "five voters with three bad disks in turn", bounds: "N=5 CLAIMS=2 WIPES=1 TEARS=2 EPOCHS=1", rules: ["EPOCH", "VOID_VOTE"] },
  { of: "three voters that become two", bounds: "CLAIMS=2 NEW_LIST=3", witnesses: ["NEW_VOTERS"] },
  { of: "the same with an emptied disk", bounds: "CLAIMS=3 NEW_LIST=3 WIPES=1 EPOCHS=0", rules: ["LIST_WRITES", "NO_LATE_LIST"] },
  { of: "the same with a broken last record", bounds: "CLAIMS=2 NEW_LIST=3 TEARS=1 EPOCHS=0" },
  { of: "three voters that try to become one", bounds: "CLAIMS=2 NEW_LIST=1 EPOCHS=0", rules: ["LIST_QUORUM"] },
  { of: "one voter that becomes three", bounds: "CLAIMS=3 OLD_LIST=1 NEW_LIST=7 EPOCHS=0", rules: ["LIST_ADMITS"] },
  { of: "a voter that is replaced under a new name", bounds: "N=4 CLAIMS=2 OLD_LIST=7 NEW_LIST=11 EPOCHS=0" },
];
