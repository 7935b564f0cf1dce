/** How a client learns afterwards that its writes have reached other nodes, as with Redis's WAIT. A write need not announce this. */

export interface Replication {
  /** The node's monotonic time in milliseconds, to be read before a write. */
  now(): number;
  /**
   * Has the queued pushes sent at once, to the fastest `peers` or else to all. Returns a function that counts the peers which durably hold
   * everything that this node accepted from `sinceMs` until this call. `onDisk` leaves out those that run with --memory.
   */
  barrier(sinceMs: number, peers?: number, onDisk?: boolean): () => number;
  /** Whether a peer runs with --memory. */
  hasPeerInMemory(): boolean;
  /** Calls `listener` whenever such a count may have changed. Returns a function that stops it. */
  onProgress(listener: () => void): () => void;
}
