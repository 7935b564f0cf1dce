/** The problems that a node sees in a peer without that peer's status, as a hub does in its spokes. */
import type { PeerFacts } from "../../core/interface/status.ts";
import { causeOf, nameOf, type Cluster, type ClusterNode } from "./cluster-status.ts";
import type { Finding } from "./finding.ts";
import { clockTime, listed, sentence, size } from "./wording.ts";

export function siteFindings(name: string, { isFull, refusedBytes }: Partial<PeerFacts>): Finding[] {
  const findings: Finding[] = [];
  if (isFull === true) {
    const text = "It refuses new values, also from other nodes. Free space on that machine, or delete keys.";
    findings.push({ what: `The disk of ${name} is full`, isBad: true, text });
  }
  if (refusedBytes !== undefined) {
    const text =
      `It answered 413 to a request of ${size(refusedBytes)}, or held it back for over 30 s, so large values stay there. ` +
      "Let it pass bodies of 16 MiB on while they arrive, in nginx with client_max_body_size and proxy_request_buffering off.";
    findings.push({ what: `A proxy refuses large requests from ${name}`, isBad: true, text });
  }
  return findings;
}

/** A hub cannot tell a cut link from a machine that is off. */
export function absenceOf(spoke: ClusterNode, nowMs: number): Finding {
  const { sinceMs = nowMs, why = "" } = spoke;
  const advice = "Its link or its machine is down. If it runs, it works alone and will catch up automatically.";
  const text = causeOf(spoke) === "call-refused" ? sentence(why) : advice;
  return { what: `${nameOf(spoke)} was last in contact at ${clockTime(sinceMs, nowMs)}`, isBad: true, text };
}

/** The members that a spoke reaches only through a hub, while no hub is up. */
export function behindLostHub({ nodes }: Cluster): ClusterNode[] {
  const hasPeer = nodes.some(({ asked, state, isSpoke }) => asked !== true && isSpoke !== true && (state === "up" || state === "slow"));
  return hasPeer ? [] : nodes.filter(({ state, isRemote }) => state === "down" && isRemote === true);
}

export function lostHubFindings(lost: readonly ClusterNode[]): Finding[] {
  if (lost.length === 0) return [];
  const text = "This node reaches them only through a hub, and no hub answers. They may be working normally.";
  return [{ what: `Nothing is known about ${listed(lost.map(nameOf))}`, isBad: false, text }];
}
