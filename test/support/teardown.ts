/** Cleanup after a test, or after a script outside the tests. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The part of ava's execution context that scripts can provide too. */
export interface Teardown {
  readonly teardown: (step: () => unknown) => void;
}

/** Runs `body`, and then its teardown steps even if it throws. */
export async function withTeardown<T>(body: (t: Teardown) => Promise<T>): Promise<T> {
  const steps: (() => unknown)[] = [];
  try {
    return await body({ teardown: (step: () => unknown) => void steps.push(step) });
  } finally {
    for (const step of steps.reverse()) await step();
  }
}

export async function temporaryFolder(t: Teardown): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), "concord-test-"));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  return folder;
}
