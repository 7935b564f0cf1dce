/** Takes a client's request to the primary, as the server's forwarding does. */
import { addressOf } from "../../core/peer-routes.ts";
import { machineAt } from "../world/address-aliases.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

const WAIT_MS = 8_000;
const HOP_MS = 2;

/** Calls `run` on a node whose route is `here`, or never if the request is lost or finds no primary. */
export function atPrimary(world: World, machines: ReadonlyMap<string, Machine>, name: string, run: (machine: Machine) => void): void {
  const deadlineMs = world.events.nowMs + WAIT_MS;
  const visit = (machine: Machine | undefined): void =>
    machine?.whenAwake(() => {
      const primary = machine.running?.node.primary;
      if (primary === undefined || world.events.nowMs >= deadlineMs) return;
      const next = (to: Machine | undefined): void => world.events.after(HOP_MS, () => visit(to));
      if (primary.route === "here") return run(machine);
      if (primary.route === "forward") return next(machines.get(machineAt(addressOf(primary.current!.address))));
      primary.routed(WAIT_MS).then(
        () => next(machine),
        () => world.coverage.count("no-primary"),
      );
    });
  visit(machines.get(name));
}
