/** The options of `synced`. */
export interface SyncedOptions {
  /** The names or addresses of the peers that must all have the data. Default: one configured peer that is no spoke. */
  readonly with?: string | readonly string[] | undefined;
  /** Ends the wait. */
  readonly signal?: AbortSignal | undefined;
}
