/** Statistics and output for the benchmarks. */

export function median(numbers: readonly number[]): number {
  const sorted = [...numbers].sort((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1]! + sorted[sorted.length >> 1]!) / 2;
}

export function line(what: string, figure: string, remark = ""): void {
  console.log(`${what.padEnd(52)} ${figure.padStart(16)}  ${remark}`);
}

export function perSecondText(rate: number): string {
  return `${Math.round(rate).toLocaleString("en")} /s`;
}
