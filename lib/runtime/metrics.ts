/**
 * Renders metrics in the Prometheus text format. This is the only file that imports prom-client.
 *
 * Other modules count in plain numbers, and this file reads them on each scrape, so the library costs nothing between scrapes. Each node
 * has its own registry, so that several nodes can run in one process.
 */
import { Counter, Gauge, Histogram, Registry, Summary } from "prom-client";

export interface Sample {
  readonly labels?: Readonly<Record<string, string>>;
  readonly value: number;
}

export interface HistogramSample {
  readonly labels?: Readonly<Record<string, string>>;
  /** The count in each bucket, not cumulative. The last item counts the values above the highest bound. */
  readonly counts: readonly number[];
  readonly sum: number;
}

export interface SummarySample {
  readonly quantiles: readonly { readonly quantile: number; readonly value: number }[];
  readonly sum: number;
  readonly count: number;
}

/** A metric family: all samples with the same name. */
export type Family =
  | {
      readonly kind: "counter" | "gauge";
      readonly name: string;
      readonly help: string;
      readonly labels?: readonly string[];
      readonly read: () => readonly Sample[];
    }
  | {
      readonly kind: "histogram";
      readonly name: string;
      readonly help: string;
      readonly labels?: readonly string[];
      readonly bounds: readonly number[];
      readonly read: () => readonly HistogramSample[];
    }
  | { readonly kind: "summary"; readonly name: string; readonly help: string; readonly read: () => SummarySample };

export interface Metrics {
  readonly contentType: string;
  text(): Promise<string>;
}

export function createMetrics(families: readonly Family[]): Metrics {
  const registry = new Registry();
  for (const family of families) register(registry, family);
  return { contentType: registry.contentType, text: () => registry.metrics() };
}

function register(registry: Registry, family: Family): void {
  if (family.kind === "histogram") return registry.registerMetric(new ReadHistogram(family));
  if (family.kind === "summary") return registry.registerMetric(new ReadSummary(family));
  const { name, help, labels = [], read } = family;
  const options = { name, help, labelNames: [...labels], registers: [registry] };
  if (family.kind === "gauge") {
    const gauge: Gauge = new Gauge({
      ...options,
      collect() {
        gauge.reset();
        // A metric without labels is 0 after a reset, and must be absent unless it has a sample.
        if (labels.length === 0) gauge.remove();
        for (const sample of read()) gauge.set({ ...sample.labels }, sample.value);
      },
    });
    return;
  }
  const counter: Counter = new Counter({
    ...options,
    collect() {
      counter.reset();
      if (labels.length === 0) counter.remove();
      for (const sample of read()) counter.inc({ ...sample.labels }, sample.value);
    },
  });
}

type HistogramFamily = Extract<Family, { kind: "histogram" }>;

/** A prom-client histogram only accepts single observations. This subclass reports buckets that were counted elsewhere. */
class ReadHistogram extends Histogram {
  readonly #family: HistogramFamily;

  constructor(family: HistogramFamily) {
    super({
      name: family.name,
      help: family.help,
      labelNames: [...(family.labels ?? [])],
      buckets: [...family.bounds],
      registers: [],
    });
    this.#family = family;
  }

  /** Called by the registry when it renders the text. */
  getForPromString(): { readonly name: string; readonly help: string; readonly type: "histogram"; readonly values: readonly Row[] } {
    const { name, help, read } = this.#family;
    return { name, help, type: "histogram", values: read().flatMap((sample) => rowsOf(this.#family, sample)) };
  }
}

type SummaryFamily = Extract<Family, { kind: "summary" }>;

/** Reports quantiles that were computed elsewhere. */
class ReadSummary extends Summary {
  readonly #family: SummaryFamily;

  constructor(family: SummaryFamily) {
    super({ name: family.name, help: family.help, registers: [] });
    this.#family = family;
  }

  getForPromString(): { readonly name: string; readonly help: string; readonly type: "summary"; readonly values: readonly Row[] } {
    const { name, help, read } = this.#family;
    const { quantiles, sum, count } = read();
    const values: Row[] = quantiles.map(({ quantile, value }) => ({ metricName: name, labels: { quantile }, value }));
    values.push({ metricName: `${name}_sum`, labels: {}, value: sum }, { metricName: `${name}_count`, labels: {}, value: count });
    return { name, help, type: "summary", values };
  }
}

interface Row {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

function rowsOf({ name, bounds }: HistogramFamily, { labels, counts, sum }: HistogramSample): Row[] {
  let total = 0;
  const rows: Row[] = counts.map((count, i) => {
    total += count;
    return { metricName: `${name}_bucket`, labels: { ...labels, le: bounds[i] ?? "+Inf" }, value: total };
  });
  rows.push({ metricName: `${name}_sum`, labels: { ...labels }, value: sum });
  rows.push({ metricName: `${name}_count`, labels: { ...labels }, value: total });
  return rows;
}
