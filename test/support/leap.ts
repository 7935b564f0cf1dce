/** Lets hours or days pass at once inside the nodes' processes, on all their clocks. The machine's clock is not affected. */
import { rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { temporaryFolder, type Teardown } from "./teardown.ts";

/** Each process reads the plan within this time, so all leap at the same moment. */
const NOTICE_MS = 1_000;

const script = (planFile: string) => `
import { readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
const [dateNow, performanceNow, hrtime, uptime] = [Date.now, performance.now.bind(performance), process.hrtime.bigint, os.uptime];
const read = () => JSON.parse(readFileSync(${JSON.stringify(planFile)}, "utf8"));
let plan = read();
// All processes share the monotonic clock, also if a test has set their wall clocks.
const realMs = () => Number(hrtime() / 1_000_000n);
let readMs = realMs();
const leaptMs = () => {
  if (realMs() - readMs > 100) [plan, readMs] = [read(), realMs()];
  return realMs() < plan.atMs ? plan.beforeMs : plan.afterMs;
};
Date.now = () => dateNow() + leaptMs();
performance.now = () => performanceNow() + leaptMs();
process.hrtime.bigint = () => hrtime() + BigInt(leaptMs()) * 1_000_000n;
os.uptime = () => uptime() + leaptMs() / 1_000;
syncBuiltinESMExports();
`;

export interface LeapingClocks {
  /** An argument for Node.js. */
  readonly preload: string;
  readonly leap: (byMs: number) => Promise<void>;
}

export async function createLeapingClocks(t: Teardown): Promise<LeapingClocks> {
  const folder = await temporaryFolder(t);
  const [scriptFile, planFile] = [join(folder, "leap.mjs"), join(folder, "plan.json")];
  let leaptMs = 0;
  const plan = async (byMs: number): Promise<void> => {
    const atMs = Number(process.hrtime.bigint() / 1_000_000n) + NOTICE_MS;
    await writeFile(`${planFile}.new`, JSON.stringify({ atMs, beforeMs: leaptMs, afterMs: (leaptMs += byMs) }));
    await rename(`${planFile}.new`, planFile);
  };
  await writeFile(scriptFile, script(planFile));
  await plan(0);
  return { preload: `--import=${pathToFileURL(scriptFile).href}`, leap: (byMs) => plan(byMs).then(() => sleep(NOTICE_MS)) };
}
