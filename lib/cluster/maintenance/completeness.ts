/**
 * Why this node's copy may not stand for all the data, and what follows from each reason. Nothing else decides either.
 *
 * One verdict for all consumers would cause outages: a voter without a point must refuse backups, but forwards requests as well as any.
 */
import type { Primary } from "../../core/interface/primary.ts";
import type { Incompleteness } from "../../core/interface/status.ts";
import { strangerText } from "../../core/interface/voters.ts";
import type { Replica } from "../replica/replica.ts";
import type { Filling } from "./filling.ts";

type Reason = Incompleteness["reason"];

/** "-": the reason changes nothing there. "counts": the result has the number of lost keys. */
interface Effects {
  readonly ready: "no" | "-";
  /** Requests fetch their keys from a peer first (first-copy.ts). Nothing is sent to a broker or a base peer. */
  readonly reads: "fetch" | "-";
  readonly backup: "refused" | "warns" | "counts" | "-";
  readonly schedule: "waits" | "counts" | "-";
  readonly export: "warns" | "counts" | "-";
  /** The header Concord-Partial on the listings, counts and hash that this node answers itself. */
  readonly listings: "marked" | "-";
  /** The same on those that it forwards to a primary. */
  readonly forwarded: "marked" | "-";
  /** The status lists every reason. These also need an operator. */
  readonly doctor: "reports" | "-";
}

// prettier-ignore
const EFFECTS: Readonly<Record<Reason, Effects>> = {
  "dropped-voters": { ready: "no", reads: "-",     backup: "refused", schedule: "waits",  export: "-",      listings: "marked", forwarded: "-",      doctor: "reports" },
  discovering:      { ready: "-",  reads: "-",     backup: "refused", schedule: "waits",  export: "warns",  listings: "marked", forwarded: "marked", doctor: "-" },
  filling:          { ready: "no", reads: "fetch", backup: "refused", schedule: "waits",  export: "-",      listings: "marked", forwarded: "-",      doctor: "-" },
  // A ring reads each partition from a complete copy.
  "filling-share":  { ready: "no", reads: "fetch", backup: "-",       schedule: "-",      export: "-",      listings: "-",      forwarded: "-",      doctor: "-" },
  unconfirmed:      { ready: "-",  reads: "-",     backup: "refused", schedule: "waits",  export: "warns",  listings: "marked", forwarded: "marked", doctor: "-" },
  "awaiting-peers": { ready: "no", reads: "-",     backup: "refused", schedule: "waits",  export: "warns",  listings: "marked", forwarded: "marked", doctor: "-" },
  "no-point":       { ready: "-",  reads: "-",     backup: "refused", schedule: "waits",  export: "-",      listings: "marked", forwarded: "-",      doctor: "reports" },
  // These two are filled, and may be the only holders of a write. A schedule would replace good backups with outdated ones.
  outside:          { ready: "-",  reads: "-",     backup: "warns",   schedule: "waits",  export: "-",      listings: "marked", forwarded: "-",      doctor: "-" },
  ignored:          { ready: "-",  reads: "-",     backup: "warns",   schedule: "waits",  export: "-",      listings: "marked", forwarded: "-",      doctor: "-" },
  "lost-keys":      { ready: "-",  reads: "-",     backup: "counts",  schedule: "counts", export: "counts", listings: "marked", forwarded: "-",      doctor: "reports" },
};

const REASONS = Object.keys(EFFECTS) as Reason[];
const FETCHING = REASONS.filter((reason) => EFFECTS[reason].reads === "fetch");

export interface CompletenessDeps {
  readonly replica: Replica;
  readonly isRing: boolean;
  /** Undefined for a node that has started with its share. */
  readonly filling: Filling | undefined;
  readonly primary?: Pick<Primary, "status" | "whyCutOff"> | undefined;
  readonly isDiscovering?: () => boolean;
  /** See server/primary/dropped-voters.ts. */
  readonly whyDropped?: (() => string | undefined) | undefined;
}

export class Completeness {
  readonly #deps: CompletenessDeps;

  constructor(deps: CompletenessDeps) {
    this.#deps = deps;
  }

  /** All reasons that apply now. */
  reasons(): Incompleteness[] {
    this.#deps.filling?.onTick();
    return REASONS.flatMap((reason) => {
      const why = this.#check(reason);
      return why === undefined ? [] : { reason, why };
    });
  }

  /** The reasons that have this effect now, in words. */
  causesOf<C extends keyof Effects>(consumer: C, effect: Exclude<Effects[C], "-">): string[] {
    return this.reasons().flatMap(({ reason, why }) => (EFFECTS[reason][consumer] === effect ? why : []));
  }

  /** The column `reads`, as of the last event or tick, because each request asks. */
  get fetchesKeys(): boolean {
    return FETCHING.some((reason) => this.#check(reason) !== undefined);
  }

  #check(reason: Reason): string | undefined {
    const { replica, isRing, filling, isDiscovering, whyDropped } = this.#deps;
    switch (reason) {
      case "dropped-voters":
        return whyDropped?.();
      case "discovering":
        return isDiscovering?.() === true ? "this node is still looking for its peers" : undefined;
      case "filling":
        return isRing ? undefined : filling?.why;
      case "filling-share":
        return isRing ? filling?.why : undefined;
      case "unconfirmed":
        return filling?.state === "unknown" ? whyUnconfirmed(replica) : undefined;
      case "awaiting-peers":
        return filling?.state === "unknown" && awaitsPeers(replica) ? AWAITING : undefined;
      case "no-point":
        return this.#lacksPoint && isMixture(replica) ? NO_POINT : undefined;
      case "outside":
        return this.#lacksPoint && !isMixture(replica) ? OUTSIDE : undefined;
      case "ignored":
        return this.#whyIgnored;
      case "lost-keys":
        return Array.from(replica.placement.copies).some(({ store }) => store.quarantine.size > 0) ? LOST_KEYS : undefined;
    }
  }

  /** A backup reads the disk, so the point must be there too. For a node that fills, that reason says it all. */
  get #lacksPoint(): boolean {
    const { replica, filling } = this.#deps;
    if (replica.primary?.oneHistory?.hasBegun !== true || filling?.state === "filling") return false;
    return replica.store.history?.point === undefined || replica.primary.durablePoint === undefined;
  }

  /** Both sides of such a pair ignore each other. The one without a majority may hold outdated data. */
  get #whyIgnored(): string | undefined {
    const { primary } = this.#deps;
    const stranger = primary?.whyCutOff === undefined ? undefined : primary.status().voters?.strangers?.[0];
    return stranger && strangerText(stranger);
  }
}

const AWAITING = "this node is new, and a peer has neither answered nor timed out";
const OUTSIDE = "this node has not joined the voters' history, so it may lack their writes";
const LOST_KEYS = "this node's disk has lost keys that no peer has sent yet; see concord scrub";
const NO_POINT =
  "this node has not caught up with a primary since its disk was full, damaged or replaced, so it may hold parts of different states. " +
  "It catches up by itself, once it reaches a primary and has disk space";

/** A peer that is down or refused may have the cluster's data. */
function whyUnconfirmed({ membership, members }: Replica): string | undefined {
  const unmet = membership.peers().find(({ isUp, wasMet, leadsToSelf }) => !isUp && !wasMet && !leadsToSelf);
  const peer = unmet?.address ?? members.otherLayouts[0]?.peer;
  return peer && `this node started empty, and has never compared its data with ${peer}; see concord doctor, or forget that node`;
}

function awaitsPeers({ membership }: Replica): boolean {
  return membership.peers().some(({ status, leadsToSelf }) => status === "unknown" && !leadsToSelf);
}

/** Without a point there are no undo rows. So only a copy that has taken no data of the history is still in one state. */
function isMixture({ store: { history, lineage } }: Replica): boolean {
  return history?.isMerging === true || (lineage.id !== undefined && !lineage.isRestored);
}
