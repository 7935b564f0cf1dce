/**
 * What the full tier remembers between runs in one checkout: how long each part took, and which parts have not passed yet.
 * A part is a file with a process of its own, or a group of quick files.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

const PATH = "node_modules/.cache/full-tier.json";

const record = existsSync(PATH) ? JSON.parse(readFileSync(PATH, "utf8")) : { seconds: {}, passed: undefined };

/** Whether a whole run has begun, which `--failed` can continue. */
export const hasBegun = record.passed !== undefined;

export function beginWholeRun() {
  record.passed = [];
  save();
}

export function hasPassed(part) {
  return contentsOf(part).every((one) => record.passed?.includes(one));
}

/** Zero if the part has never passed here. */
export function secondsOf(name) {
  return record.seconds[name] ?? 0;
}

/** Saved at once, so that a run that is interrupted can be continued. */
export function noteResult(part, isPassed, seconds) {
  if (isPassed) record.seconds[part.name] = Math.round(seconds);
  const contents = contentsOf(part);
  record.passed &&= [...record.passed.filter((one) => !contents.includes(one)), ...(isPassed ? contents : [])];
  save();
}

/** A group is remembered by its files, because a new test file changes all groups. */
function contentsOf({ tests }) {
  return tests.map(({ file }) => file);
}

function save() {
  mkdirSync(dirname(PATH), { recursive: true });
  writeFileSync(PATH, JSON.stringify(record, undefined, 2));
}
