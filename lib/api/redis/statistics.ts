/** What a node records about its Redis commands, for INFO, SLOWLOG and LATENCY. A command's time includes the wait for the disk. */

export interface CommandStatistics {
  calls: number;
  microseconds: number;
  /** Refused before they ran: wrong arity, or no permission. */
  rejected: number;
  failed: number;
  /** At index i, the calls that took more than 2^(i-1) and at most 2^i microseconds. */
  readonly histogram: Float64Array;
}

export interface SlowCommand {
  readonly id: number;
  readonly atMs: number;
  readonly microseconds: number;
  readonly words: readonly (string | Buffer)[];
  readonly client: Caller;
}

export interface Caller {
  readonly address: string;
  readonly name: string;
}

/** Higher than Redis's 10 ms, which a sync can exceed. */
const SLOW_MICROSECONDS = 100_000;

/** Redis's limits for an entry of the slow log. */
const SLOW_WORDS_MAX = 32;
const SLOW_WORD_BYTES_MAX = 128;

export const SLOW_COMMANDS_MAX = 128;

export class Statistics {
  /** Only known commands, so that clients cannot make it grow. */
  readonly commands = new Map<string, CommandStatistics>();
  /** The latest first. */
  readonly slowLog: SlowCommand[] = [];
  /** Negative turns the slow log off. */
  slowMicroseconds = SLOW_MICROSECONDS;
  connections = 0;
  rejectedConnections = 0;
  #lastSlowId = -1;

  of(name: string): CommandStatistics {
    let one = this.commands.get(name);
    if (one === undefined)
      this.commands.set(name, (one = { calls: 0, microseconds: 0, rejected: 0, failed: 0, histogram: new Float64Array(33) }));
    return one;
  }

  /** Runs a command and records it. Without `args`, it is kept out of the slow log: it may hold a token, or wait on purpose. */
  measure<T>(name: string, startedMs: number, client: Caller, args: readonly Buffer[] | undefined, run: () => T): T {
    try {
      const reply = run();
      if (!(reply instanceof Promise)) this.#record(name, startedMs, client, args);
      else
        reply.then(
          () => this.#record(name, startedMs, client, args),
          () => this.#recordFailure(name, startedMs, client, args),
        );
      return reply;
    } catch (error) {
      this.#recordFailure(name, startedMs, client, args);
      throw error;
    }
  }

  #record(name: string, startedMs: number, client: Caller, args?: readonly Buffer[]): void {
    const microseconds = Math.ceil((performance.now() - startedMs) * 1000) || 1;
    const one = this.of(name);
    one.calls++;
    one.microseconds += microseconds;
    one.histogram[32 - Math.clz32(microseconds - 1)]!++;
    if (args === undefined || microseconds < this.slowMicroseconds || this.slowMicroseconds < 0) return;
    const words = [name, ...args.slice(0, SLOW_WORDS_MAX - 1).map((arg) => Buffer.from(arg.subarray(0, SLOW_WORD_BYTES_MAX)))];
    const { address, name: clientName } = client;
    this.slowLog.unshift({ id: ++this.#lastSlowId, atMs: Date.now(), microseconds, words, client: { address, name: clientName } });
    this.slowLog.splice(SLOW_COMMANDS_MAX);
  }

  #recordFailure(name: string, startedMs: number, client: Caller, args?: readonly Buffer[]): void {
    this.of(name).failed++;
    this.#record(name, startedMs, client, args);
  }

  reset(): void {
    this.commands.clear();
    this.connections = 0;
    this.rejectedConnections = 0;
  }
}
