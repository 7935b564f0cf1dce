/** One problem, as `concord doctor` and the Run view show it. */
export interface Finding {
  readonly what: string;
  /** Something is broken, or soon will be. */
  readonly isBad: boolean;
  /** The cause and the fix. */
  readonly text: string;
  /** `compare` runs a dry-run repair with this peer. `several` links to the keys with siblings. */
  readonly button?: { readonly does: "compare"; readonly peer: string } | { readonly does: "several" };
}
