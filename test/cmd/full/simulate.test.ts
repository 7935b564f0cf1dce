/** `concord simulate` with its child processes. */
import { spawnSync } from "node:child_process";
import test from "ava";
import { MAIN, ROOT } from "../../support/launch.ts";

const SMALL = ["--nodes=2", "--ops=5", "--faults=none"];

function simulate(args: readonly string[], preload = "") {
  const flags = [`--import=data:text/javascript,${encodeURIComponent(preload)}`, ...MAIN];
  return spawnSync(process.execPath, [...flags, "simulate", ...args], { cwd: ROOT, encoding: "utf8" });
}

test("two jobs cover exactly what one job covers", (t) => {
  const [one, two] = [1, 2].map((jobs) => simulate([...SMALL, "--seeds=6", `--jobs=${jobs}`]).stdout.replace(/[\d.]+ seeds\/s/, ""));
  t.regex(one!, /^6 seeds, .*no guarantee violated$/m);
  t.is(two, one);
});

test("a run goes on after seeds that kill their process, and ends with commands that replay them", (t) => {
  const crash =
    "if (process.send) { const send = process.send.bind(process); let n = 0; process.send = (m) => n++ ? process.exit(7) : send(m); }";
  const { status, stdout } = simulate([...SMALL, "--primary", "--seeds=5", "--jobs=1"], crash);
  t.is(status, 1);
  t.regex(stdout, /2 of 5 seeds failed:\ncrashed: its process ended with 7/);
  const replays = stdout.match(/(?<=concord simulate ).*/g)!;
  t.deepEqual(
    [...replays],
    [2, 4].map((seed) => `--primary ${SMALL.join(" ")} --seed=${seed}`),
  );
});

test("--minutes ends a run without a number of seeds, and shows its progress", (t) => {
  const fastClock = "const now = performance.now.bind(performance); performance.now = () => 30 * now();";
  const { status, stdout, stderr } = simulate([...SMALL, "--minutes=1"], fastClock);
  t.is(status, 0);
  t.regex(stdout, /no guarantee violated/);
  t.regex(stderr, /\d+ seeds in [\d.]+ min \(of 1 min\), 0 failed/);
});

test("no jobs is a usage error", (t) => {
  t.like(simulate(["--jobs=0"]), { status: 2, stdout: "" });
});

test("--plan plays only the seeds of one kind, which replay without it", (t) => {
  const crash = "if (process.send) process.exit(7);";
  const seedsOf = (...args: string[]) => simulate([...args, "--seeds=3", "--jobs=2"], crash).stdout.match(/(?<=concord simulate ).*/g);
  t.deepEqual(seedsOf("--plan=reboots"), ["--seed=3009", "--seed=3029", "--seed=3049"]);
  t.deepEqual(seedsOf("--plan=long-absence", "--ring", "--from=5003"), ["--ring --seed=5014", "--ring --seed=5022", "--ring --seed=5034"]);
});

test("--plan refuses an unknown kind, and one that the other flags rule out", (t) => {
  for (const args of [["--plan=floods"], ["--plan=shops", "--voters"], ["--plan=power-cuts", "--faults=crash"]]) {
    const { status, stderr } = simulate(args);
    t.is(status, 2);
    t.regex(stderr, /no seed has the plan "[\w-]+" with these flags; try .*used-store/);
  }
});
