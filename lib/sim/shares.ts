/** Counts the cases that each check has judged or excused. A check that excuses most of its cases passes without proving much. */
import type { Excuse } from "./excuses.ts";

/** Plain data, so that it can come from another process. */
export type ShareCounts = readonly (readonly [check: string, verdict: Verdict, cases: number])[];

type Verdict = "judged" | Excuse;

export class Shares {
  readonly #checks = new Map<string, Map<Verdict, number>>();

  /** Counts one case of a check, and returns whether the check must judge it. */
  judges(check: string, excuse: Excuse | undefined): boolean {
    this.#count(check, excuse ?? "judged", 1);
    return excuse === undefined;
  }

  add(counts: ShareCounts): void {
    for (const [check, verdict, cases] of counts) this.#count(check, verdict, cases);
  }

  get counts(): ShareCounts {
    return [...this.#checks].flatMap(([check, verdicts]) => Array.from(verdicts, ([verdict, cases]) => [check, verdict, cases] as const));
  }

  /** For each check that had a case, the share that it has judged, from 0 to 1. */
  get judged(): Map<string, number> {
    const checks = [...this.#checks.keys()].toSorted();
    return new Map(checks.map((check) => [check, (this.#checks.get(check)!.get("judged") ?? 0) / this.#casesOf(check)]));
  }

  /** One line for each check, such as `write-lost: judged 99 % of 5120 cases; excused: only-copy-lost 31`. */
  lines(): string[] {
    return Array.from(this.judged, ([check, share]) => {
      const excused = [...this.#checks.get(check)!].filter(([verdict]) => verdict !== "judged");
      const reasons = excused.map(([excuse, cases]) => `${excuse} ${cases}`).toSorted();
      const judged = `${check}: judged ${Math.floor(share * 100)} % of ${this.#casesOf(check)} cases`;
      return reasons.length === 0 ? judged : `${judged}; excused: ${reasons.join(", ")}`;
    });
  }

  #casesOf(check: string): number {
    return [...this.#checks.get(check)!.values()].reduce((sum, cases) => sum + cases, 0);
  }

  #count(check: string, verdict: Verdict, cases: number): void {
    const verdicts = this.#checks.get(check) ?? new Map<Verdict, number>();
    verdicts.set(verdict, (verdicts.get(verdict) ?? 0) + cases);
    this.#checks.set(check, verdicts);
  }
}
