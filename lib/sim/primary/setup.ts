/** Adds the clients, the failures and the checks of a cluster with a primary to a simulation. */
import type { Faults } from "../world/faults.ts";
import type { Machine } from "../world/machine.ts";
import type { Network } from "../world/network.ts";
import type { World } from "../world/world.ts";
import { Failures } from "./failures.ts";
import { SecondCopies, watchConfirmations } from "./second-copy.ts";
import { VoterChecks } from "./voters.ts";
import { WholeStates } from "./whole-states.ts";
import { Workers } from "./workers.ts";

/** Returns the checks for the end of the run. */
export function playPrimary(world: World, network: Network, machines: ReadonlyMap<string, Machine>, faults: Faults): () => void {
  const failures = new Failures(world, machines, faults);
  const copies = new SecondCopies(world, [...machines.values()]);
  const voters = world.plan.primary!.voters && new VoterChecks(world, network, [...machines.values()]);
  const states = voters && new WholeStates(world, machines, faults);
  new Workers({ world, machines, copies, failures, voters, states }).start();
  for (const fault of world.plan.faults) if (fault.kind === "failure") world.events.at(fault.atMs, () => failures.aim(fault));
  world.onStarted = (replica) => {
    watchConfirmations(world, replica);
    copies.watch(replica);
    voters?.watch(replica);
    states?.watch(replica);
  };
  world.onEvent = (name, event) => {
    const machine = machines.get(name);
    const { kind } = event;
    if (machine === undefined) return;
    if (kind === "members-changed") copies.onSaved(machine);
    if (event.kind === "primary-changed" || event.kind === "primary-alone" || event.kind === "primary-split")
      failures.onEvent(machine, event);
    if (kind === "primary-resigned" || kind === "voter-admitted" || kind === "voter-suspended" || kind === "voters-changed")
      world.coverage.count(kind);
    if (kind === "writes-discarded") world.coverage.count(kind);
    if (kind === "voter-admitted") states?.onAdmitted(name);
    if (kind === "voters-changed") voters?.onListChanged();
  };
  return () => {
    checkOnePrimary(world, [...machines.values()]);
    voters?.checkSettled();
  };
}

/** Once the faults are over, one node serves, with a second copy, and all others follow it. */
function checkOnePrimary(world: World, machines: readonly Machine[]): void {
  const states = machines.map(({ name, running }) => ({ ...running?.node.primary?.status(), name, route: running?.node.primary?.route }));
  const serving = states.filter(({ route }) => route === "here");
  const isSettled = serving.length === 1 && states.every(({ route, term }) => route !== "wait" && term === serving[0]!.term);
  if (!isSettled) world.fail("no-single-primary", states.map(({ name, role, term }) => `${name} is ${role} in term ${term}`).join(", "));
  else if (machines.length > 1 && serving[0]!.hasSecondCopy !== true) world.fail("still-alone", `${serving[0]!.name} has no second copy`);
}
