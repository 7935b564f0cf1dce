/**
 * Stops a new node that lacks the flag of the cluster which it was told to join. It would otherwise answer from a store of its own.
 *
 * Only a listed peer's first answer counts, and only while this node has served no data. So neither a rolling change of flags nor another
 * node's mistake stops a node that works.
 */
import type { Node } from "../cluster/node/node.ts";
import type { Peer } from "../cluster/replica/replica.ts";
import { ConcordError } from "../core/errors.ts";
import type { NodeOptions } from "./options.ts";
import type { NodePart } from "./parts.ts";

/** `gate` opens when clients are first answered. */
export function guardMode(node: Node, gate: { readonly isOpen: boolean }, { primary, voters }: NodeOptions): NodePart {
  const { replica } = node;
  const met = new WeakSet<Peer>();
  const isTurnedOff = (flag: string): boolean =>
    flag === "--voters" ? voters !== undefined : flag.startsWith("--primary") && primary === false;
  const check = ({ name, listed, modeFlag }: Peer): void => {
    const isNew = !replica.fillState.isFilled && (!gate.isOpen || replica.store.context.isEmpty);
    if (isNew && listed && modeFlag !== undefined && !isTurnedOff(modeFlag))
      throw new ConcordError("invalid", `${name} runs with ${modeFlag}, and this new node does not: start it with the flags of ${name}`);
  };
  return {
    onEvent(event) {
      const peer = event.kind === "peer-up" ? replica.membership.find(event.peer) : undefined;
      if (peer === undefined || met.has(peer)) return;
      met.add(peer);
      // The loop stops at once. If it went on to copy the peer, the next start would no longer be a new node's.
      node.runOrFail(() => check(peer));
    },
  };
}
