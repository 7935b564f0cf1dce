/**
 * Lets one transaction at a time build a large write. Each may fill the node's whole budget (interface/write-limits.ts), and holds that
 * until its commit. So ten clients that each copy a large set would otherwise need ten times the memory.
 */
export class LargeTurns {
  #last: Promise<void> = Promise.resolve();

  /** For one attempt, which calls `take` if it turns out to be large, and may do so again. */
  ticket(): Disposable & { readonly take: () => Promise<void> } {
    let taken: Promise<void> | undefined;
    let release: (() => void) | undefined;
    const queue = (): Promise<void> => {
      const earlier = this.#last;
      const own = new Promise<void>((resolve) => (release = resolve));
      this.#last = earlier.then(() => own);
      return earlier;
    };
    return { take: () => (taken ??= queue()), [Symbol.dispose]: () => release?.() };
  }
}
