/** The time by which values expire, in a world whose true time is known to the test alone. */
import assert from "node:assert/strict";
import test from "ava";
import fc from "fast-check";
import { GUESS_MS } from "../../../lib/core/time/cluster-time.ts";
import { SLEW_SHARE } from "../../../lib/core/time/peer-times.ts";
import { createWorld, TestMachine, type World } from "../../support/machines.ts";
import { holds } from "../../support/property.ts";

const SLEEP_S = 900;
const HOUR_MS = 3_600_000;

function worldOf(...offsMs: readonly number[]): World {
  const world = createWorld(offsMs.map((offMs, i) => new TestMachine(`n${i + 1}`, offMs)));
  for (const machine of world.machines) machine.start(world);
  world.run(60);
  return world;
}

const errors = ({ machines, trueMs }: World): number[] => machines.map((machine) => machine.errorMs(trueMs));

const near = (values: readonly number[], expected = 0, byMs = 100): boolean => values.every((value) => Math.abs(value - expected) < byMs);

test("a clock that is set while the node runs changes nothing, with peers and alone", (t) => {
  for (const count of [1, 2, 3]) {
    const world = worldOf(...Array.from({ length: count }, () => 0));
    for (const offMs of [HOUR_MS, -HOUR_MS, 7 * 24 * HOUR_MS]) {
      world.machines[0]!.offMs = offMs;
      world.run(20);
      t.true(near(errors(world), 0, 400), `${count} nodes, ${offMs} ms: ${errors(world).join(" ")}`);
      t.true(Math.abs(world.machines[0]!.time!.clockAheadMs - offMs) < 500, "and the node knows by how much it is off");
    }
  }
});

test("a process that starts again on a running machine goes on with the right time, whatever the clock shows, and alone too", (t) => {
  for (const offMs of [HOUR_MS, -HOUR_MS]) {
    const world = worldOf(0);
    const [machine] = world.machines as [TestMachine];
    machine.stop(world.trueMs);
    machine.offMs = offMs;
    world.run(30);
    machine.start(world);
    t.true(near(errors(world)), errors(world).join(" "));
    t.true(machine.time!.mayRemove(machine.now(world.trueMs).monotonicMs));
  }
});

test("a machine that was off learns the time from the first peer that went on, and removes nothing before", (t) => {
  for (const offMs of [HOUR_MS, -HOUR_MS]) {
    const world = worldOf(0, 0);
    const [machine] = world.machines as [TestMachine];
    machine.stop(world.trueMs, offMs);
    world.run(30);
    machine.start(world);
    t.false(machine.time!.mayRemove(machine.now(world.trueMs).monotonicMs));
    world.run(1);
    t.true(near(errors(world)), errors(world).join(" "));
    t.true(machine.time!.mayRemove(machine.now(world.trueMs).monotonicMs));
    t.true(machine.time!.takeStep() * -offMs > 0);
    t.is(machine.time!.takeStep(), 0);
  }
});

test("alone after it was off: what ended meanwhile has ended, time is not before the last that was known, and nothing is removed for ten minutes", (t) => {
  const world = worldOf(0);
  const [machine] = world.machines as [TestMachine];
  machine.stop(world.trueMs, 0);
  world.trueMs += 7 * 24 * HOUR_MS;
  machine.start(world);
  t.true(near(errors(world)), errors(world).join(" "));
  const mayRemove = () => machine.time!.mayRemove(machine.now(world.trueMs).monotonicMs);
  t.false(mayRemove());
  world.run(GUESS_MS / 1_000 + 2);
  t.true(mayRemove());
  const stoppedMs = world.trueMs;
  machine.stop(world.trueMs, -30 * 24 * HOUR_MS);
  world.run(60);
  machine.start(world);
  t.true(near(errors(world), stoppedMs - world.trueMs, GUESS_MS), errors(world).join(" "));
  machine.offMs = 0;
  t.true(near(errors(world)), "a clock that is set right soon after the start is believed");
});

test("all were off: the clocks of most decide, whoever was there first; of two, the time that has run for longer", (t) => {
  const world = worldOf(0, 0, 0);
  for (const machine of world.machines) machine.stop(world.trueMs, 0);
  const [first, ...others] = world.machines as [TestMachine, TestMachine, TestMachine];
  first.offMs = HOUR_MS;
  for (const machine of [first, ...others]) {
    machine.start(world);
    world.run(30);
  }
  t.true(near(errors(world)), errors(world).join(" "));

  const two = worldOf(0, 0);
  for (const machine of two.machines) machine.stop(two.trueMs, HOUR_MS);
  two.machines[1]!.offMs = 0;
  two.machines[0]!.start(two);
  two.run(60);
  two.machines[1]!.start(two);
  two.run(20);
  t.true(near(errors(two), HOUR_MS), errors(two).join(" "));
});

test("a new node removes what it was given itself; what others send it may have by another time, which it has to learn first", (t) => {
  const machine = new TestMachine("n1", HOUR_MS);
  const world = createWorld([machine]);
  machine.start(world);
  const mayRemove = () => machine.time!.mayRemove(machine.now(world.trueMs).monotonicMs);
  t.true(mayRemove());
  machine.time!.take();
  t.false(mayRemove());
  world.run(40);
  t.true(mayRemove(), "there is nobody else to learn it from");
});

test("the first node of a new cluster does not decide for those that start after it", (t) => {
  const machines = [new TestMachine("n1", HOUR_MS)];
  const world = createWorld(machines);
  machines[0]!.start(world);
  world.run(15);
  for (const name of ["n2", "n3"]) machines.push(new TestMachine(name));
  for (const machine of machines.slice(1)) machine.start(world);
  world.run(20);
  t.true(near(errors(world)), errors(world).join(" "));
});

test("two nodes that have only just guessed together do not outvote one that went on", (t) => {
  const [old, ...lost] = [0, -32_000, -9_000].map((offMs, i) => new TestMachine(`n${i + 1}`, offMs)) as [TestMachine, ...TestMachine[]];
  const alone = createWorld([old]);
  old.start(alone);
  alone.run(300);
  const apart = createWorld(lost);
  apart.trueMs = alone.trueMs;
  for (const machine of lost) machine.start(apart);
  apart.run(15);
  const together = createWorld([old, ...lost]);
  together.trueMs = apart.trueMs;
  together.run(20);
  t.true(near(errors(together)), errors(together).join(" "));
});

test("a machine that sleeps or is halted comes back to the right time", (t) => {
  for (const how of ["sleep", "halt"] as const) {
    for (const count of [1, 2, 3]) {
      if (how === "halt" && count === 1) continue;
      const world = worldOf(...Array.from({ length: count }, () => 0));
      const [machine, ...others] = world.machines as [TestMachine, ...TestMachine[]];
      const { time } = machine;
      machine.time = undefined;
      world.run(SLEEP_S);
      machine.time = time;
      machine[how](SLEEP_S * 1_000);
      if (how === "sleep") t.true(near(errors(world), 0, 300), "at once");
      world.run(11);
      t.true(near(errors(world), 0, 300), `${how}, ${count} nodes: ${errors(world).join(" ")}`);
      t.true(
        others.every(({ time: other }) => other!.takeStep() === 0),
        "the others stayed where they were",
      );
    }
  }
});

test("oscillators that are off by a thousandth: nodes stay together, and follow the clocks of most", (t) => {
  const world = createWorld([-1_000, 0, 1_000].map((ppm, i) => new TestMachine(`n${i + 1}`, i === 2 ? HOUR_MS : 0, ppm)));
  for (const machine of world.machines) machine.start(world);
  world.run(60);
  for (const { time } of world.machines) time!.takeStep();
  world.run(2_000);
  t.true(near(errors(world), 0, 300), errors(world).join(" "));
  t.true(
    world.machines.every(({ time }) => time!.takeStep() === 0),
    "without a step",
  );
});

test("a time that is off from most clocks comes back to them by a hundredth at most", (t) => {
  const world = worldOf(60_000);
  world.machines[0]!.offMs = 0;
  let last = errors(world)[0]!;
  for (let minute = 0; minute < 130; minute++) {
    world.run(60);
    const [now = 0] = errors(world);
    t.true(last - now <= 60_000 * SLEW_SHARE + 2 && now <= last + 2);
    last = now;
  }
  t.true(Math.abs(last) < 50, String(last));
});

test("one broken peer moves nobody when there are three", (t) => {
  const world = worldOf(0, 0, 0);
  const broken = world.machines[2]!;
  const tell = broken.time!.tell.bind(broken.time);
  broken.time!.tell = (monotonicMs) => ({ ...tell(monotonicMs), ms: 2 ** 47, clockMs: 0, ageMs: 2 ** 46 });
  world.run(120);
  t.true(near(errors(world).slice(0, 2)), errors(world).join(" "));
});

test("whatever stops, starts, sleeps and is set: while one node goes on, all that run have its time", (t) => {
  const event = fc.record({
    node: fc.integer({ min: 1, max: 3 }),
    what: fc.constantFrom("restart", "reboot", "set", "sleep"),
    offMs: fc.integer({ min: -2 * HOUR_MS, max: 2 * HOUR_MS }),
    seconds: fc.integer({ min: 1, max: 100 }),
  });
  holds(
    t,
    fc.property(
      fc.integer({ min: 2, max: 4 }),
      fc.array(event, { maxLength: 12 }),
      fc.infiniteStream(fc.integer({ min: 0, max: 200 })),
      (count, events, delays) => {
        const machines = Array.from({ length: count }, (_, i) => new TestMachine(`n${i + 1}`));
        const world = createWorld(machines, () => delays.next().value ?? 0);
        for (const machine of machines) machine.start(world);
        world.run(30);
        // The first goes on all the time; its clock may be set like any other.
        for (const { node, what, offMs, seconds } of events) {
          const machine = machines[what === "set" ? node % count : 1 + (node % (count - 1))]!;
          const wasThere = machine.time;
          if (what !== "set") machine.stop(world.trueMs, what === "reboot" ? offMs : undefined);
          if (what === "set" || what === "restart") machine.offMs = offMs;
          world.run(seconds);
          if (what === "sleep") {
            machine.time = wasThere;
            machine.sleep(seconds * 1_000);
          } else if (what !== "set") machine.start(world);
          world.run(11);
          const now = errors(world);
          assert(near(now, 0, 1_000 + SLEW_SHARE * world.trueMs), `after ${what}: ${now.join(" ")}`);
        }
      },
    ),
  );
});

test("messages that are on their way for seconds, and longer one way than the other, drag nobody's time along", (t) => {
  holds(
    t,
    fc.property(fc.integer({ min: 1, max: 4 }), fc.infiniteStream(fc.integer({ min: 0, max: 8_000 })), (count, delays) => {
      const world = createWorld(
        Array.from({ length: count + 1 }, (_, i) => new TestMachine(`n${i + 1}`)),
        () => delays.next().value ?? 0,
      );
      for (const machine of world.machines) machine.start(world);
      world.run(300);
      const now = errors(world);
      assert(near(now, 0, SLEW_SHARE * world.trueMs), `after five minutes: ${now.join(" ")}`);
    }),
    { numRuns: 20 },
  );
});
