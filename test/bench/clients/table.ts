/** Collects the figures, and prints them with a column for each number of clients and system. */
import { SECTIONS, type Section } from "./trial.ts";

const LABEL_WIDTH = 50;
const CELL_WIDTH = 11;

interface TableRow {
  readonly load: string;
  readonly section: Section;
  readonly cells: string[];
}

export class Table {
  readonly #heads: readonly (readonly [clients: string, system: string])[];
  readonly #rows = new Map<string, TableRow>();
  /** By load and column: the text for the cells that a trial did not reach. */
  readonly #failures = new Map<string, string[]>();

  constructor(heads: readonly (readonly [clients: string, system: string])[]) {
    this.#heads = heads;
  }

  set(load: string, section: Section, label: string, column: number, figure: number | string): void {
    const row = this.#rows.get(label) ?? { load, section, cells: [] };
    row.cells[column] = typeof figure === "string" ? figure : figure.toLocaleString("en", { maximumSignificantDigits: 3 });
    this.#rows.set(label, row);
  }

  fail(load: string, column: number, text: string): void {
    const cells = this.#failures.get(load) ?? [];
    cells[column] = text;
    this.#failures.set(load, cells);
  }

  print(): void {
    const rows = [...this.#rows];
    for (const [section, title] of Object.entries(SECTIONS)) {
      const own = rows.filter(([, row]) => row.section === section);
      if (own.length > 0) this.#printHead(title);
      for (const [label, { load, cells }] of own) this.#printLine(label, (at) => cells[at] ?? this.#failures.get(load)?.[at]);
    }
    const empty = [...this.#failures].filter(([load]) => !rows.some(([, row]) => row.load === load));
    if (empty.length > 0) this.#printHead("Without any figure");
    for (const [load, cells] of empty) this.#printLine(load, (at) => cells[at]);
  }

  #printHead(title: string): void {
    console.log();
    this.#printLine("clients:".padStart(LABEL_WIDTH), (at) => this.#heads[at]![0]);
    this.#printLine(title, (at) => this.#heads[at]![1]);
  }

  #printLine(label: string, cellAt: (column: number) => string | undefined): void {
    const cells = this.#heads.map((_, at) => (cellAt(at) ?? "").padStart(CELL_WIDTH));
    console.log(`${label.padEnd(LABEL_WIDTH)}${cells.join("")}`.trimEnd());
  }
}
