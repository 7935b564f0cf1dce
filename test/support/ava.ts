/**
 * Stands in for ava in the bundled tests (.ci/bundle.mjs), where several files share a process. It puts the file's name into each title,
 * and logs the tests' times, so that .ci/test.mjs can name slow and unfinished files.
 */
import { appendFileSync } from "node:fs";
import ava, { type ExecutionContext } from "ava";
import { renewPatience } from "./wait.ts";

type Run = (t: ExecutionContext) => void | Promise<void>;

/** The bundle sets this before it loads each file. Tests that two files import are a chunk, which loads earlier. */
declare const testFile: string | undefined;

const sums = new Map<string, { readonly seconds: number; readonly cpu: number }>();

function test(title: string, run: Run): void {
  // The full tier does not repeat what the gate runs in this file (long.ts).
  if (process.env["TEST_TIER"] === "long" && !("isLong" in run)) return;
  const file = typeof testFile === "string" ? testFile : ava.meta.file.replace(/^.*\/dist\/(.*)\.js$/, "$1.ts");
  const isShared = !ava.meta.file.endsWith(file.replace(/\.ts$/, ".js"));
  // A test that computes would starve the timers of others.
  ava.serial(isShared ? `${file} › ${title}` : title, (t) => {
    if (!sums.has(file)) renewPatience();
    const before = sums.get(file) ?? { seconds: 0, cpu: 0 };
    const [startedMs, startedCpu] = [performance.now(), process.cpuUsage()];
    log(file, { ...before, title });
    t.teardown(() => {
      const { user, system } = process.cpuUsage(startedCpu);
      const after = { seconds: before.seconds + (performance.now() - startedMs) / 1e3, cpu: before.cpu + (user + system) / 1e6 };
      sums.set(file, after);
      log(file, after);
    });
    return run(t);
  });
}

function log(file: string, times: object): void {
  appendFileSync(process.env["TEST_TIMES"]!, `${JSON.stringify([file, times])}\n`);
}

/** Hooks would apply to the whole process, so only the full tier may have them. */
export default Object.assign(test, ava, { serial: Object.assign(test.bind(undefined), ava.serial) });
