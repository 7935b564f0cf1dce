/** Clients that repeat an increment exactly when the table of retries.md says that nothing was written. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ROOT } from "../../support/launch.ts";

const ROWS = readFileSync(join(ROOT, "examples/manual/retries.md"), "utf8")
  .split("\n")
  .map((line) => line.split("|").map((cell) => cell.trim()))
  .filter((cells) => cells[2] === "no");

const NOT_WRITTEN = {
  http: ROWS.flatMap((cells) => cells[3]!.replaceAll("`", "").split(", ")),
  // `ERR` also begins the errors that must not be repeated.
  redis: ROWS.flatMap((cells) => cells[4]!.replaceAll("`", "").split(", ")).filter((word) => word !== "ERR"),
};

export type Outcome = "stored" | "refused" | "unknown";

export function outcomeOfHttp({ status, text }: { readonly status: number; readonly text: string }): Outcome {
  if (status < 300) return "stored";
  if (status < 500 && status !== 408 && status !== 429) throw new RangeError(`a right request got ${status}: ${text}`);
  return NOT_WRITTEN.http.includes(`${status} ${/"type":"[^"]*#([\w-]+)"/.exec(text)?.[1]}`) ? "refused" : "unknown";
}

export function outcomeOfRedisError(message: string): Outcome {
  return NOT_WRITTEN.redis.includes(message.split(" ")[0]!) ? "refused" : "unknown";
}

/** Writes one new key after another, so each must end as 1, or be missing after an unknown outcome. */
export class Writer {
  readonly outcomes = new Map<string, Outcome>();
  readonly name: string;
  /** When the latest acknowledged write began. */
  servedMs = -Infinity;
  readonly #running: Promise<void>;
  #isStopped = false;

  /** `write` rejects if its connection breaks, and with a RangeError for a reply that cannot be true. */
  constructor(name: string, write: (key: string) => Promise<Outcome>) {
    this.name = name;
    this.#running = this.#run(write);
    this.#running.catch(() => (this.servedMs = Infinity));
  }

  async #run(write: (key: string) => Promise<Outcome>): Promise<void> {
    for (let number = 0; !this.#isStopped; await sleep(100)) {
      const [key, startedMs] = [`${this.name}-${number}`, performance.now()];
      const outcome = await write(key).catch((error: unknown) => (error instanceof RangeError ? Promise.reject(error) : "unknown"));
      this.outcomes.set(key, outcome);
      if (outcome === "stored") this.servedMs = startedMs;
      if (outcome !== "refused") number++;
    }
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#running;
  }

  /** The keys whose values contradict what this client was told. */
  lies(content: Readonly<Record<string, unknown>>): string[] {
    const allowed = { stored: [1], refused: [0], unknown: [0, 1] };
    return [...this.outcomes]
      .filter(([key, outcome]) => !allowed[outcome].includes(Number(content[key] ?? 0)))
      .map(([key, outcome]) => `${key} is ${String(content[key])} after "${outcome}"`);
  }
}
