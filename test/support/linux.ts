/** Tests that need Linux. Apart from conditions.ts, because a file that imports a process starter leaves the quick tier. */
import test, { type ExecutionContext } from "ava";

type Declare = (title: string, run: (t: ExecutionContext) => Promise<void>) => void;

/** Without what it needs, a test is skipped by name, and fails in CI. */
export function serialTestIf(isMet: () => boolean, need: string): Declare {
  return (title, run) => {
    if (isMet()) test.serial(title, run);
    else if (process.env["CI"] === "true") test.serial(title, (t) => t.fail(`this test needs ${need}`));
    // oxlint-disable-next-line no-restricted-properties
    else test.serial.skip(`${title} (needs ${need})`, run);
  };
}

export const testOnLinux = serialTestIf(() => process.platform === "linux", "Linux");
