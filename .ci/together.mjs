/**
 * Runs the tests of several files in one process, a file after the other: a process for each would cost half a second of processor time
 * before it does anything, and there are hundreds of files.
 *
 * For the files this module is `ava` (test-processes.mjs). It keeps what they declare until all of them are loaded, because ava wants to hear of
 * everything at once. Within its file a test runs as ava would run it: the serial ones first, then all others side by side.
 */
import { appendFileSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import ava from "ava";
import expectShortLife from "./short-lived.cjs";

const root = new URL("../", import.meta.url);
const SEPARATOR = " › ";
const TURN = "waits for its turn";
const IDLE_SECONDS_MAX = 3;

/** What the files have declared, by file. */
const declared = new Map();
let loading;

process.chdir(fileURLToPath(root));

export default createTest([]);

/** `test`, and what can be called on it: test.serial, test.failing … */
function createTest(names) {
  const declare = (title, implementation, ...more) => {
    if (names.some((name) => name.endsWith("Each")))
      throw new Error(`${loading}: what each test needs it does itself; ava would do it for other files as well`);
    const isHook = names.includes("before") || names.includes("after");
    declared.get(loading).push(isHook ? hookAsTest(names[0], implementation ?? title) : { names, title, implementation, more });
  };
  return new Proxy(declare, { get: (_declare, name) => createTest([...names, name]) });
}

/** For ava it would be something before or after the tests of all files. */
function hookAsTest(when, run) {
  const implementation = async (t) => {
    await run(t);
    t.pass();
  };
  return { names: [when], title: `${when} all others`, implementation, more: [] };
}

/** From here on, what is declared belongs to this file. */
export function announce(file) {
  loading = file;
  declared.set(file, []);
}

/** `path` is that of the process, `home` the folder of its files; empty when they are of several. */
export function runTogether(path, home) {
  const files = [...declared.keys()];
  const empty = files.filter((file) => declared.get(file).length === 0);
  if (empty.length > 0) throw new Error(`without tests: ${empty.join(", ")}`);
  note(`test/${path}: loading`, { seconds: 0, cpuSeconds: 0 });
  expectShortLife();
  const steps = files.flatMap((file) => stepsOf(file, home));
  const stepOf = new Map(steps.flatMap((step) => step.tests.map(({ title }) => [`${TURN} for ${title}`, step])));
  ava.beforeEach(TURN, (t) => stepOf.get(t.title).turn);
  ava.afterEach.always(TURN, (t) => stepOf.get(t.title).finishOne());
  for (const step of steps)
    for (const { declare, title, implementation, more } of step.tests) declare(title, guarded(step, implementation), ...more);
  inTurn(steps);
}

/** What of a file runs side by side. */
function stepsOf(file, home) {
  const inside = file.slice("test/".length, -".test.ts".length).slice(home.length).split("/").filter(Boolean);
  const tests = declared.get(file).map(({ names, title, implementation, more }) => ({
    when: names.find((name) => ["before", "serial", "after"].includes(name)) ?? "together",
    runs: !names.includes("skip") && !names.includes("todo"),
    declare: names.filter((name) => !["before", "serial", "after"].includes(name)).reduce((test, name) => test[name], ava),
    // As ava shows it.
    title: [...inside, title].join(SEPARATOR).trim().replace(/\s+/g, " "),
    implementation,
    more,
  }));
  const of = (when) => tests.filter((test) => test.when === when);
  const steps = [...[...of("before"), ...of("serial")].map((test) => [test]), of("together"), of("after")];
  return steps.filter(({ length }) => length > 0).map((some) => createStep(file, some));
}

function createStep(file, tests) {
  let [begin, end, stall] = [];
  const turn = new Promise((resolve) => (begin = resolve));
  const ended = new Promise((resolve) => (end = resolve));
  const stalled = new Promise((_resolve, reject) => (stall = reject));
  let left = tests.filter(({ runs }) => runs).length;
  if (left === 0) end();
  return { file, tests, turn, begin, ended, stalled, stall, finishOne: () => --left === 0 && end() };
}

/** A test that fails says how to run it alone: then ava shows the lines around as well. */
function guarded({ file, stalled }, implementation) {
  return async (t, ...more) => {
    let passed = false;
    try {
      await Promise.race([implementation(t, ...more), stalled]);
      ({ passed } = t);
    } finally {
      if (!passed) t.log(`npx ava ${file}`);
    }
  };
}

/**
 * ava ends tests that wait for nothing when the process has nothing left to do. Here that would be all that wait for their turn. So the process is kept,
 * and when a timer is all that keeps it, those fail whose turn it is.
 */
function watchForStall(stall) {
  let idle = 0;
  const timer = setInterval(() => {
    // The pipes are those to ava.
    const others = process.getActiveResourcesInfo().filter((name) => name !== "PipeWrap");
    idle = others.length > 1 ? 0 : idle + 1;
    if (idle === IDLE_SECONDS_MAX) stall(new Error("it waits for something that never comes"));
  }, 1_000);
  return () => clearInterval(timer);
}

async function inTurn(steps) {
  let before = spent();
  for (const [i, { file, begin, ended, stall }] of steps.entries()) {
    begin();
    const stopWatching = watchForStall(stall);
    await ended;
    stopWatching();
    if (steps[i + 1]?.file === file) continue;
    note(file, before);
    before = spent();
  }
}

/** `npm test` tells at its end which files took longest. */
function note(file, before) {
  const now = spent();
  const line = { file, seconds: now.seconds - before.seconds, cpuSeconds: now.cpuSeconds - before.cpuSeconds };
  if (process.env.TEST_TIMES !== undefined) appendFileSync(process.env.TEST_TIMES, `${JSON.stringify(line)}\n`);
}

/** Processor time is that of this process and of those that it started and has seen end. Linux tells both; elsewhere only its own is known. */
function spent() {
  const seconds = performance.now() / 1000;
  try {
    const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1).split(" ");
    return { seconds, cpuSeconds: fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / 100 };
  } catch {
    const { user, system } = process.cpuUsage();
    return { seconds, cpuSeconds: (user + system) / 1e6 };
  }
}
