/** The messages that Sentinel publishes, derived from the difference between two topologies. */
import { addressOf, otherSentinels, type Instance, type Topology } from "./topology.ts";

export const EVENT_CHANNELS = ["+switch-master", "+new-epoch", "+sdown", "-sdown", "+odown", "-odown", "+slave", "+sentinel"] as const;

export type SentinelEvent = readonly [channel: (typeof EVENT_CHANNELS)[number], message: string];

/** `name` is the master's name. The addresses are those for a client that has connected to `localAddress`. */
export function eventsBetween(before: Topology, after: Topology, name: string, localAddress: string | undefined): SentinelEvent[] {
  const at = (instance: Instance): string => addressOf(instance, localAddress).join(" ");
  const master = `${name} ${at(after.master)}`;
  const isSwitch = before.master.host !== after.master.host || before.master.port !== after.master.port;
  const events: SentinelEvent[] = [];

  if (after.term !== before.term) events.push(["+new-epoch", String(after.term)]);
  if (isSwitch) events.push(["+switch-master", `${name} ${at(before.master)} ${at(after.master)}`]);
  const wasUp = isSwitch || before.master.isUp;
  if (wasUp && !after.master.isUp) events.push(["+sdown", `master ${master}`], ["+odown", `master ${master} #quorum 1/1`]);
  if (!wasUp && after.master.isUp) events.push(["-sdown", `master ${master}`], ["-odown", `master ${master}`]);

  for (const replica of after.replicas) {
    const asReplica = `slave ${addressOf(replica, localAddress).join(":")} ${at(replica)} @ ${master}`;
    // Sentinel announces all replicas again after a switch. node-redis notices a handover only by that.
    const known = isSwitch ? undefined : before.replicas.find(({ id }) => id === replica.id);
    if (known === undefined) events.push(["+slave", asReplica]);
    if (replica.isUp !== (known?.isUp ?? true)) events.push([replica.isUp ? "-sdown" : "+sdown", asReplica]);
  }

  for (const sentinel of otherSentinels(after)) {
    const asSentinel = `sentinel ${sentinel.id} ${at(sentinel)} @ ${master}`;
    const known = otherSentinels(before).find(({ id }) => id === sentinel.id);
    if (known === undefined) events.push(["+sentinel", asSentinel]);
    if (sentinel.isUp !== (known?.isUp ?? true)) events.push([sentinel.isUp ? "-sdown" : "+sdown", asSentinel]);
  }
  return events;
}
