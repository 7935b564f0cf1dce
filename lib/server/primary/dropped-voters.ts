/**
 * Guards a node that was started with --voters=none. If a peer still has voters, this node gets no data, so it would serve old values and
 * accept writes that no majority has seen.
 */
import type { Membership } from "../../cluster/membership/membership.ts";
import { NoPrimaryError } from "../../core/errors.ts";
import type { KeyRouter, Source } from "../../core/interface/remote.ts";
import type { VoterRecord } from "../../core/interface/voters.ts";
import type { Log } from "../../core/ports.ts";
import { writeVoterRecord } from "../../storage/voter-record.ts";
import type { NodePart } from "../parts.ts";

/** What a start has removed from the folder. */
export interface DroppedRecord {
  readonly folder: string;
  readonly record: VoterRecord;
}

interface DroppedGuard extends NodePart {
  readonly whyRefused: () => string | undefined;
}

const REFUSAL =
  "this node was started with --voters=none, but a peer still has voters. Restart it with the cluster's --voters=NAMES. " +
  "To turn voters off, stop all nodes before you start any with --voters=none";

const refuse = (): Promise<never> => Promise.reject(new NoPrimaryError(REFUSAL));
const REFUSING: Source = { read: refuse, write: refuse, list: refuse, count: refuse, conflicts: refuse, why: refuse, holders: refuse };

export function guardDroppedVoters(membership: Membership, dropped: DroppedRecord | undefined, log: Log): DroppedGuard {
  let isRefused = false;
  let restored: Promise<void> | undefined;

  /** A refusal lasts until the next start, because a peer that falls silent may still serve. */
  const refuses = (): boolean => {
    if (isRefused) return true;
    const holder = membership.peers().find(({ needsVoters }) => needsVoters);
    if (holder === undefined) return false;
    isRefused = true;
    log.write("error", `Requests are refused because of ${holder.name}: ${REFUSAL}`);
    restored = dropped && restore(dropped).catch((error: Error) => log.write("error", error.message));
    return true;
  };
  const router: KeyRouter = {
    route: () => (refuses() ? REFUSING : undefined),
    sources: () => (refuses() ? [REFUSING] : []),
    covers: refuses,
    watch: () => () => undefined,
  };
  return {
    router,
    onEvent: () => {
      refuses();
    },
    whyRefused: () => (refuses() ? REFUSAL : undefined),
    close: async () => restored,
  };
}

/** Without its record, the next start could serve alone. The vote does not count, because nothing has watched for damage meanwhile. */
function restore({ folder, record }: DroppedRecord): Promise<void> {
  return writeVoterRecord(folder, { ...record, admittedAs: undefined });
}
