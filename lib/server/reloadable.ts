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
  /** Throws if the files are invalid. `before` is the current value, or undefined at startup. */
  read(before?: T): T;
}

export class Reloadable<T> {
  value: T;
  /** Why the files on disk are not in use. Undefined if they are. */
  problem: string | undefined;
  readonly #options: ReloadableOptions<T>;
  readonly #files: FileWatch;
  #onChange: () => void = () => undefined;

  /** Throws what `read` throws. */
  constructor(options: ReloadableOptions<T>) {
    this.#options = options;
    // Start watching before the first read, so that no change is missed.
    this.#files = watchFiles(options.paths, () => this.#onChange(), options.everyMs);
    try {
      this.value = options.read();
    } catch (error) {
      this.#files.stop();
      throw error;
    }
  }

  /** Starts reloading on changes, and logs each reload. */
  follow(log: Log, onReloaded: (value: T) => void = () => undefined): void {
    const { what } = this.#options;
    this.#onChange = () => {
      try {
        this.value = this.#options.read(this.value);
        this.problem = undefined;
        onReloaded(this.value);
        log.write("info", `${what} has changed and was reloaded`);
      } catch (error) {
        this.problem = `${error instanceof Error ? error.message : String(error)}; ${what} was not reloaded`;
        log.write("warn", this.problem);
      }
    };
  }

  stop(): void {
    this.#files.stop();
  }
}
