/** The primary in a node's status, metrics and log. A node without --primary has none of these. */
import type { Primary, PrimaryEvent, PrimaryStatus } from "../../core/interface/primary.ts";
import type { VotersStatus, VoterStatus } from "../../core/interface/voters.ts";
import type { LogLevel } from "../../core/ports.ts";
import type { Family } from "../../runtime/metrics.ts";
import type { NodePart } from "../parts.ts";

type Change = Extract<PrimaryEvent, { readonly kind: "primary-changed" }>;

export function reportPrimary(primary: Pick<Primary, "status" | "whyCutOff">): NodePart {
  const changes: Record<Change["why"], number> = { election: 0, takeover: 0, handover: 0, merge: 0 };
  const gauge = (name: string, help: string, read: (status: PrimaryStatus) => number | boolean): Family => ({
    kind: "gauge",
    name,
    help,
    read: () => [{ value: Number(read(primary.status())) }],
  });
  return {
    about: () => ({ primary: { ...primary.status(), whyCutOff: primary.whyCutOff } }),
    onEvent(event) {
      if (event.kind === "primary-changed") changes[event.why]++;
    },
    families: [
      gauge("concord_primary", "1 if this node is the primary, otherwise 0.", ({ role }) => role === "primary"),
      gauge("concord_primary_second_copy", "1 if a follower holds every acknowledged write.", ({ hasSecondCopy }) => hasSecondCopy),
      gauge(
        "concord_primary_term",
        "The highest term that this node has seen. Two successive primaries can share a term.",
        ({ term }) => term,
      ),
      gauge(
        "concord_primary_split_timestamp_seconds",
        "The end of the last period with two primaries, in Unix seconds; 0 if this node knows of none.",
        ({ splits }) => (splits.at(-1)?.untilMs ?? 0) / 1_000,
      ),
      {
        kind: "counter",
        name: "concord_primary_changes_total",
        help: "Changes of the primary that this node has seen, by reason.",
        labels: ["reason"],
        read: () => Object.entries(changes).map(([reason, value]) => ({ labels: { reason }, value })),
      },
      ...(primary.status().voters === undefined ? [] : voterFamilies(primary)),
    ],
  };
}

function voterFamilies(primary: Pick<Primary, "status" | "whyCutOff">): Family[] {
  const gauge = (name: string, help: string, read: (voters: VotersStatus) => number | boolean | undefined): Family => ({
    ...{ kind: "gauge", name, help },
    read() {
      const value = read(primary.status().voters!);
      return value === undefined ? [] : [{ value: Number(value) }];
    },
  });
  const byVoter = (name: string, help: string, read: (voter: VoterStatus) => number | boolean): Family => ({
    ...{ kind: "gauge", name, help, labels: ["voter"] },
    read: () => primary.status().voters!.members.map((voter) => ({ labels: { voter: voter.name }, value: Number(read(voter)) })),
  });
  return [
    gauge("concord_voters", "The number of voters; 0 until a list is in effect.", (voters) => voters.isInEffect && voters.members.length),
    gauge("concord_voters_spare", "How many more voters may fail now. Negative without a majority.", ({ isInEffect, spare }) =>
      isInEffect ? spare : undefined,
    ),
    gauge(
      "concord_voters_one_history",
      "1 if unconfirmed writes are discarded, 0 if they may merge late.",
      (voters) => voters.hasOneHistory,
    ),
    {
      kind: "counter",
      name: "concord_discarded_writes_total",
      help: "Writes that this node has discarded, because no majority had confirmed them.",
      read: () => [{ value: primary.status().voters!.discardedWrites }],
    },
    gauge("concord_voters_pending", "1 while this node's --voters has not taken effect.", ({ pending }) => pending !== undefined),
    gauge(
      "concord_voters_cut_off",
      "1 if this node refuses requests, for lack of a majority or a primary.",
      () => primary.whyCutOff !== undefined,
    ),
    byVoter("concord_voter_counts", "1 for each voter that this node reaches, and whose vote counts.", ({ state }) => state === "counts"),
    byVoter("concord_voter_behind_writes", "About how many writes a voter lacks; 0 while it keeps up.", ({ behind = 0 }) => behind),
    byVoter("concord_voter_disk_full", "1 for each voter whose disk has no space for new values.", ({ isFull }) => isFull === true),
  ];
}

export function lineOfPrimary(event: PrimaryEvent): { readonly level: LogLevel; readonly text: string } {
  switch (event.kind) {
    case "primary-changed":
      return { level: event.why === "takeover" ? "warn" : "info", text: changeText(event) };
    case "primary-awaited": {
      const remedy = "Start it, or go on without it: concord primary NAME --node=URL, with this node's name and URL";
      const wait = `This node waits up to ${Math.round(event.leftMs / 1000)} s for ${event.name}`;
      return { level: "info", text: `${wait}, which was the primary last and may hold newer writes. ${remedy}` };
    }
    case "primary-missed":
      return {
        level: "warn",
        text: `This node goes on without ${event.name}, the last primary. Its data may be old until that node returns with its folder`,
      };
    case "primary-lost":
      return { level: "warn", text: `The primary ${event.primary.name} is out of reach: ${event.why}` };
    case "primary-incomplete":
      return {
        level: "warn",
        text: `This node takes over without all writes of ${event.source.name}: ${event.why}. Some may be missing until concord repair succeeds`,
      };
    case "primary-alone":
      return { level: "warn", text: `This node goes on as the primary without a second copy: ${event.why}` };
    case "primary-second-copy":
      return { level: "info", text: `${event.follower.name} holds a second copy of every acknowledged write` };
    case "primary-split": {
      const { kept, yielded, fromMs, untilMs } = event.split;
      const period = `from ${new Date(fromMs).toISOString()} to ${new Date(untilMs).toISOString()}`;
      return { level: "warn", text: `There were two primaries ${period}: ${kept} and ${yielded}. Their writes are merged` };
    }
    case "primary-resigned":
      return { level: "warn", text: `This node gives up the role of primary: ${event.why}` };
    case "voters-changed":
      return { level: "info", text: `The voters are now ${event.names.join(", ")}${event.hasOneHistory ? ", with one history" : ""}` };
    case "voter-admitted":
      return { level: "info", text: "This node counts as a voter" };
    case "voter-suspended":
      return { level: "warn", text: `This node does not count as a voter until it has caught up: ${event.why}` };
    case "writes-discarded": {
      const keys = event.keys.length === 0 ? "" : `, for example to ${event.keys.map((key) => JSON.stringify(key)).join(", ")}`;
      return { level: "warn", text: `This node has discarded writes that no majority had confirmed: ${event.writes}${keys}` };
    }
  }
}

function changeText({ primary, previous, why }: Change): string {
  const text = `${primary.isSelf ? "This node" : primary.name} is the primary (term ${primary.term})`;
  if (why === "merge") return `${text}, after two primaries met`;
  if (why === "election" || previous === undefined) return text;
  return why === "takeover" ? `${text}: it took over from ${previous.name}` : `${text}: ${previous.name} handed over`;
}
