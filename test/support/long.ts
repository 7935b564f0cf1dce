/** Tests that take seconds of CPU or of waiting. `npm test` and the gate leave them out, unless their file is named. `npm run test:full` runs them. */
import test, { type ExecutionContext } from "ava";

export function longTest(title: string, run: (t: ExecutionContext) => void | Promise<void>): void {
  if (process.env["TEST_TIER"] !== "quick") test.serial(title, Object.assign(run, { isLong: true }));
}

/** For a test with several cases, of which the quick tier keeps some. */
export function longTestIf(isLong: boolean): typeof longTest {
  return isLong ? longTest : test.serial;
}
