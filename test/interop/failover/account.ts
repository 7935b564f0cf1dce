/** The numbered jobs that producers have pushed into one queue, and those that its workers have received. */
import { Ledger } from "./scenario.ts";

export class Account extends Ledger {
  readonly name: string;
  readonly received: number[] = [];

  constructor(name: string) {
    super();
    this.name = name;
  }

  /** About how many jobs wait. Neither a lost job counts, nor one that has come late. */
  get backlog(): number {
    return (this.acknowledged.at(-1) ?? 0) - Math.max(0, ...this.received.slice(-10));
  }

  /** Includes the jobs that still wait. */
  get lost(): number[] {
    const received = new Set(this.received);
    return this.acknowledged.filter((job) => !received.has(job));
  }

  get doubled(): number[] {
    const seen = new Set<number>();
    return this.received.filter((job) => seen.size === seen.add(job).size);
  }
}
