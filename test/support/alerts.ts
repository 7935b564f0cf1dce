/** Lets Prometheus's promtool evaluate the shipped alerts on samples of nodes. */
import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { needTool } from "../torture/tools.ts";
import { ROOT } from "./launch.ts";

export const RULES = "examples/operate/concord-alerts.yml";

/** promtool's clock starts at 0. The alerts are evaluated this many seconds later, which is longer than any of them waits. */
export const EVALUATED_AT = 4_200;

export interface Sample {
  readonly metric: string;
  readonly labels: string;
  readonly value: number;
}

/** The samples of one scrape, with the labels that Prometheus adds. `text` is undefined if the scrape has failed. */
export function samplesIn(text: string | undefined, instance: string, job: string): Sample[] {
  const scraped = text === undefined ? "up 0" : `${text}\nup 1`;
  return Array.from(scraped.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm), ([, metric, own, value]) => {
    const labels = [`job="${job}",instance="${instance}"`, own ?? []].flat().join();
    return { metric: metric!, labels, value: Number(value) };
  });
}

export function withValue(samples: readonly Sample[], metric: string, value: number): Sample[] {
  return samples.map((sample) => (sample.metric === metric ? { ...sample, value } : sample));
}

/** The names of the alerts that fire if the samples stay as they are, sorted. `folder` takes a file. */
export async function firingAlerts(folder: string, samples: readonly Sample[]): Promise<string[]> {
  const used = samples.filter(({ metric }) => !metric.endsWith("_bucket"));
  const series = used.map(({ metric, labels, value }) => ({ series: `${metric}{${labels}}`, values: `${value.toFixed(3)}+0x20` }));
  // promtool can only test. So it is told to expect no alert, and lists those that it finds.
  const query = { expr: 'group by (alertname) (ALERTS{alertstate="firing"})', eval_time: `${EVALUATED_AT}s`, exp_samples: [] };
  const file = join(folder, "alerts.json");
  const tests = [{ interval: "4m", input_series: series, promql_expr_test: [query] }];
  await writeFile(file, JSON.stringify({ rule_files: [join(ROOT, RULES)], tests }));
  try {
    await promisify(execFile)(needTool("promtool"), ["test", "rules", file]);
    return [];
  } catch (error) {
    const names = Array.from(String(error).matchAll(/alertname="(\w+)"/g), ([, name]) => name!);
    if (names.length === 0) throw error;
    return names.sort();
  }
}
