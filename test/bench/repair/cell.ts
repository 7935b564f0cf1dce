/** One cell of the results table: loads a system, changes both sides during a partition, reconciles them, and checks every key. */
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { createConcord } from "./concord.ts";
import { createFullPush } from "./full-push.ts";
import type { CreateSystem, Measured } from "./system.ts";
import { createWorkload, type Shape, type WorkloadOptions } from "./workload.ts";

export const SYSTEMS = ["Concord", "Concord, full push", "TinyBase", "TinyBase, √N tables", "Okra", "PouchDB"] as const;

export type SystemName = (typeof SYSTEMS)[number];

export interface CellTask extends WorkloadOptions {
  readonly system: SystemName;
}

/** "ready" marks the start of the measurement. */
export type CellReport = "ready" | CellResult;

export interface CellResult extends Measured {
  /** How the final contents differ from the expected ones, if they do. */
  readonly wrong: string | undefined;
}

/** The other systems are loaded on demand, because only `npm run bench` installs them. */
async function creatorOf(system: SystemName, keys: number): Promise<CreateSystem> {
  switch (system) {
    case "Concord":
      return createConcord;
    case "Concord, full push":
      return createFullPush;
    case "TinyBase":
      return (await import("./tinybase.ts")).createTinybase(1);
    case "TinyBase, √N tables":
      return (await import("./tinybase.ts")).createTinybase(Math.round(Math.sqrt(keys)));
    case "Okra":
      return (await import("./okra.ts")).createOkra;
    case "PouchDB":
      return (await import("./pouchdb.ts")).createPouchdb;
  }
}

export function runCell(task: CellTask, send: (report: CellReport) => void): Promise<void> {
  return withTeardown((t) => measure(t, task, send));
}

async function measure(t: Teardown, task: CellTask, send: (report: CellReport) => void): Promise<void> {
  const workload = createWorkload(task);
  const system = await (await creatorOf(task.system, task.keys))(t);
  await system.load(workload.before);
  for (const side of ["a", "b"] as const) for (const changes of workload.rounds[side]) await system.change(side, changes);
  send("ready");
  const measured = await system.reconcile();
  const wrong = (["a", "b"] as const).map(async (side) => differenceOf(side, await system.contents(side), workload.after, task.shape));
  send({ ...measured, wrong: (await Promise.all(wrong)).find((each) => each !== undefined) });
  await system.close();
}

export function differenceOf(
  side: string,
  found: ReadonlyMap<string, string>,
  wanted: ReadonlyMap<string, string>,
  shape: Shape,
): string | undefined {
  const missing = [...wanted.keys()].filter((key) => !found.has(key)).length;
  const other = [...wanted].filter(([key, value]) => found.has(key) && found.get(key) !== value).length;
  const extra = [...found.keys()].filter((key) => !wanted.has(key)).length;
  if (missing + other + extra === 0) return undefined;
  const returned = shape === "deleted" ? "deleted keys are back" : "keys are unexpected";
  return `on side ${side}, ${missing} keys are missing, ${other} hold another value, ${extra} ${returned}`;
}
