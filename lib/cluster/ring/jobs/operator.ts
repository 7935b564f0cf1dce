/** An operator's commands to a node of a ring. */
import type { Output } from "../../../core/interface/output.ts";
import type { Now } from "../../../core/ports.ts";
import { COPIES_MAX } from "../../../core/partitions/slots.ts";
import { LEAVE_TIMEOUT_MS } from "../../replica/leave.ts";
import type { DataInput } from "../../replica/placement.ts";
import type { RingParts } from "./parts.ts";
import type { Reconciler } from "./reconciler.ts";
import { withoutNode } from "../table.ts";

type OperatorDeps = Pick<RingParts, "node" | "layout" | "moves" | "leave" | "repairs" | "comparisons">;

type OperatorInput = Extract<DataInput, { type: "repair" | "compare" | "forget" | "leave" | "set-copies" | "declare-lost" }>;

export function onOperator(deps: OperatorDeps, reconciler: Reconciler, input: OperatorInput, now: Now): Output[] {
  const { node, layout, moves, leave, repairs, comparisons } = deps;
  const { live } = reconciler;
  const peerAt = (address: string) => live.find(({ member }) => member.address === address);
  switch (input.type) {
    case "repair":
      repairs.request(input.peer, peerAt(input.peer), input.acceptsRemovals === true, now);
      return [];
    case "compare":
      return comparisons.begin(input.peer, peerAt(input.peer), input.ticket);
    case "forget":
      return forget(deps, reconciler, input.id, input.address, now);
    case "leave":
      if (input.withoutProof === true) return node.pings.leave(now);
      return leave.begin(input.timeoutMs ?? LEAVE_TIMEOUT_MS, layout.table, layout.zoneList.zones, live, now);
    case "set-copies":
      if (Number.isInteger(input.copies) && input.copies >= 1 && input.copies <= COPIES_MAX) layout.setCopies(input.copies);
      return [];
    case "declare-lost":
      return [{ type: "event", event: { kind: "declared-lost", partitions: moves.declareLost(input.partitions, live) } }];
  }
}

function forget({ node, layout }: OperatorDeps, reconciler: Reconciler, id: string, address: string, now: Now): Output[] {
  const { self, members, pings } = node;
  const { table, zoneList } = layout;
  // A holder that the member list does not know has no row from which table-editor.ts could derive this edit.
  const gone = table?.nodes.find((one) => one.id !== self.id && members.stateOf(one.id) === undefined && one.address === address);
  if (gone !== undefined && table!.nodes.length > 1) reconciler.edit(withoutNode(table!, gone.id, zoneList.zones));
  // A member that has never answered here has no id, although the others may list it, and it may have assignments.
  const rows = id === "" ? members.rows.filter((row) => row.id !== self.id && row.addresses.includes(address)) : [];
  return [id, ...rows.map((row) => row.id)].flatMap((one) => pings.forget(one, address, now));
}
