/**
 * A value that is read from files at startup and reloaded when they change. If the new contents are invalid, the previous value stays in
 * use and the error is logged once.
 */
import type { Log } from "../core/ports.ts";
import { watchFiles, type FileWatch } from "../runtime/file-watch.ts";

export interface ReloadableOptions<T> {
  /** The name for log lines, such as "the cluster key". */
  readonly what: string;
  readonly paths: readonly string[];
  readonly everyMs: number | undefined;
  /** Throws if the files are invalid. */
  read(): T;
}

export class Reloadable<T> {
  value: T;
  /** Why the files on disk are not in use. Undefined if they are. */
  problem: string | undefined;
  readonly #options: ReloadableOptions<T>;
  readonly #files: FileWatch;
  #reload: () => Promise<void> = () => Promise.resolve();
  #lastReload = Promise.resolve();

  /** Throws what `read` throws. */
  constructor(options: ReloadableOptions<T>) {
    this.#options = options;
    // Start watching before the first read, so that no change is missed.
    this.#files = watchFiles(options.paths, () => this.reload(), options.everyMs);
    try {
      this.value = options.read();
    } catch (error) {
      this.#files.stop();
      throw error;
    }
  }

  /** Starts reloading on changes, and logs each reload. `check` rejects if a new value must not replace the current one. */
  follow(log: Log, onReloaded: (value: T) => void = () => undefined, check?: (value: T) => Promise<void>): void {
    const { what } = this.#options;
    this.#reload = async () => {
      try {
        const value = this.#options.read();
        await check?.(value);
        this.value = value;
        this.problem = undefined;
        onReloaded(value);
        log.write("info", `${what} has changed and was reloaded`);
      } catch (error) {
        const problem = `${error instanceof Error ? error.message : String(error)}; ${what} was not reloaded`;
        if (problem !== this.problem) log.write("warn", problem);
        this.problem = problem;
      }
    };
  }

  /** Reads the files again, after any reload that is under way. */
  reload(): void {
    this.#lastReload = this.#lastReload.then(() => this.#reload());
  }

  stop(): void {
    this.#files.stop();
  }
}
