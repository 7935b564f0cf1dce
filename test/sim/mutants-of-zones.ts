/** The planted bugs of zones: each breaks one rule of placing copies, or of spreading the nodes' zones (lib/cluster/ring/PROTOCOL.md). */
import type { Mutant } from "./mutants-of-repair.ts";

const RING = "lib/cluster/ring";

const bugs: readonly Mutant[] = [
  {
    name: "balancing moves a copy into any zone",
    file: `${RING}/zone-assignments.ts`,
    find: "inZone[toZone]! < inZone[fromZone]!",
    replace: "true",
    faults: [],
  },
  {
    name: "a partition keeps former holders that share a zone",
    file: `${RING}/zone-assignments.ts`,
    find: "2 * inZone[this.#zones[node]!]! +",
    replace: "inZone[this.#zones[node]!]! / 8 +",
    faults: [],
  },
  {
    name: "the table does not follow a changed zone",
    file: `${RING}/table-editor.ts`,
    find: "entries.length === 0 ||",
    replace: "true ||",
    faults: [],
  },
  {
    name: "a restarted node has forgotten the zones",
    file: `${RING}/layout.ts`,
    find: "reader.left === 0 ? [] : readZones(reader)",
    replace: "[]",
    faults: [],
  },
  {
    name: "the zone of a node that is down is forgotten",
    file: `${RING}/zones.ts`,
    find: "[...live, ...(table?.nodes ?? [])]",
    replace: "live",
    faults: [],
  },
  {
    name: "a node reports only its own zone",
    file: `${RING}/jobs/reports.ts`,
    find: "zoneList.receive(ping.extras?.zones ?? [])",
    replace: "zoneList.receive((ping.extras?.zones ?? []).filter(({ id }) => id === peer.id))",
    faults: [],
  },
];

export const ZONE_MUTANTS: readonly Mutant[] = bugs.map((bug) => ({ ...bug, name: `zones: ${bug.name}`, ring: "zones" }));
