/** Connects a node to its source of agreement (lib/agree/member): an etcd member of its own, or an existing cluster. */
import { setTimeout as pause } from "node:timers/promises";
import type { EtcdClient } from "../../agree/client/client.ts";
import type { AgreementBackend, Nodes } from "../../agree/member/backend.ts";
import { openExternal } from "../../agree/member/external.ts";
import { hasMemberFolder } from "../../agree/member/folder.ts";
import { VOTERS_MAX } from "../../agree/member/group-change.ts";
import { EtcdMember } from "../../agree/member/member.ts";
import { checkMemberHost, openMember, type HostNode } from "../../agree/member/open.ts";
import type { AgreeOptions } from "../../agree/member/options.ts";
import { checkProgram, findProgram, HOW_TO_GET_ETCD } from "../../agree/member/program.ts";
import { parseReport, type Report } from "../../agree/member/report.ts";
import { problemsOf } from "../../agree/member/view.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import { formatIncarnation } from "../../core/data/dot.ts";
import { ConcordError } from "../../core/errors.ts";
import type { AgreementView } from "../../core/interface/status.ts";
import type { Log } from "../../core/ports.ts";
import { REPORT_BYTES_MAX } from "../../core/wire/extras.ts";
import { DEFAULT_HOSTNAME } from "../../net/listener/server.ts";
import type { Publish } from "../bulletin.ts";
import { membersMetIn } from "../members-file.ts";
import type { Group } from "../membership-operations.ts";
import type { NodePart } from "../parts.ts";
import { etcdCertificateWarnings } from "../certificate.ts";
import { agreementMetrics } from "./metrics.ts";
import type { NodeOptions, ServeOptions } from "../options.ts";

export interface Agreement extends NodePart, Group {
  /** Undefined for a lone node without etcd, which keeps agreed keys in its own store and refuses members. */
  readonly client: EtcdClient | undefined;
  /** Names what is missing. Undefined if etcd had a leader at the last check. */
  whyUnavailable(): string | undefined;
  /** Changes when the group is recovered. */
  groupId(): string | undefined;
  /** Sends this node's report on agreed prefixes, a JSON value, to the other nodes. Throws `too-large`. */
  publish(prefixes: unknown): void;
  /** The other nodes of the cluster, with what they have published. */
  peers(): readonly { readonly id: string; readonly name: string; readonly isUp: boolean; readonly prefixes: unknown }[];
  /** False while more peers may be discovered, or one has neither answered nor failed. */
  hasTriedAll(): boolean;
  view(): AgreementView;
}

/** Opens the backend once the data folder is locked. Resolves with undefined for a lone node without etcd. */
export type OpenBackend = (node: Pick<HostNode, "address" | "keys" | "log">) => Promise<AgreementBackend | undefined>;

/** Checks what can be checked before any file is created. Rejects with `invalid`. */
export async function planAgreement(agree: AgreeOptions, options: NodeOptions & Partial<ServeOptions>): Promise<OpenBackend> {
  const { folder, peers, join = [], mqtt } = options;
  if (agree.endpoints !== undefined) return () => openExternal(agree);
  const hostname = options.peerHostname ?? options.hostname ?? DEFAULT_HOSTNAME;
  const hasMet = folder !== undefined && membersMetIn(folder).length > 0;
  const isAlone = peers.length + join.length === 0 && mqtt === undefined && !hasMet && !hasMemberFolder(folder);
  if (isAlone && agree.program === undefined && findProgram("etcd") === undefined) {
    return async ({ log }) => {
      log.write(
        "warn",
        `etcd is not on PATH, so this node keeps agreed keys itself and accepts no members. To add some, ${HOW_TO_GET_ETCD}`,
      );
      return undefined;
    };
  }
  checkMemberHost(agree.hostname ?? hostname, options.clusterKeyFile !== undefined);
  const program = await checkProgram(agree.program);
  const port = options.peerPort ?? options.port ?? 0;
  return (node) => openMember(program, agree, { ...node, hostname, port, folder, joins: join.length > 0 });
}

export interface AgreementDeps {
  readonly backend: AgreementBackend | undefined;
  readonly name: string;
  readonly replica: Replica;
  readonly publish: Publish;
  readonly log: Log;
  /** False while a broker may still reveal more nodes. */
  readonly allAreKnown: () => boolean;
  /** Called whenever the state of agreement may have changed. */
  readonly onRound: () => void;
}

/** Room for the member's own part of the report. */
const MEMBER_REPORT_BYTES = 8 * 1024;
const RETRY_MS = 1_000;
/** An election or a join takes less than this, and is no problem. */
const GRACE_MS = 5_000;
const RESIGN_MS = 15_000;
const RESIGN_POLL_MS = 50;

export function createAgreement(deps: AgreementDeps): Agreement {
  const { backend, log } = deps;
  const send: (change: Report) => void = deps.publish;
  const member = backend instanceof EtcdMember ? backend : undefined;
  let isNew = member?.isInGroup === false;
  const nodes: Nodes = { ...nodesOf(deps), publish: send };
  const view = (): AgreementView => backend?.view(nodes) ?? ALONE;
  const outage = createOutageLog(log);
  const stopping = new AbortController();
  const afterRound = (): void => {
    outage.update(view());
    isNew &&= !view().hasMajority;
    deps.onRound();
  };
  const rounds = backend && runRounds(() => backend.step(nodes).finally(afterRound), log, stopping.signal);
  return {
    client: backend?.client,
    whyUnavailable: () => view().why,
    groupId: () => view().group,
    publish(prefixes) {
      if (Buffer.byteLength(JSON.stringify({ prefixes })) > REPORT_BYTES_MAX - MEMBER_REPORT_BYTES)
        throw new ConcordError("too-large", "the list of agreed prefixes is too long to send to the other nodes");
      send({ prefixes });
    },
    peers: () => nodes.peers().map(({ report: { prefixes }, ...peer }) => ({ ...peer, prefixes })),
    hasTriedAll: () => nodes.hasTriedAll(),
    view,
    about: () => ({ agreement: view() }),
    families: agreementMetrics(view),
    attention() {
      const current = view();
      const isPassing = !current.hasMajority && !outage.isLong && nodes.peers().every(({ isUp }) => isUp);
      const problems = backend === undefined || isPassing ? [] : problemsOf(current, backend.rivals(nodes));
      return [...problems, ...etcdCertificateWarnings(backend?.certificateUntilMs)];
    },
    notReady() {
      const hasGroup = nodes.peers().some(({ isUp, report }) => isUp && (report.member?.state ?? "empty") !== "empty");
      return isNew && hasGroup ? "this node has not joined the etcd group yet; see concord status" : undefined;
    },
    whyNeeded: () => (member === undefined ? [] : whyNeededBy(view())),
    // The group forms in a second or two if all nodes are up.
    get isStarting() {
      return member !== undefined && !view().hasMajority && nodes.peers().every(({ isUp, report }) => isUp && report.member !== undefined);
    },
    resign: async () => member && resign(member, view),
    stay: () => {
      if (member) member.isLeaving = false;
    },
    forget: (name) => member?.evict(name, nodes) === true,
    nameAt(address) {
      const self = { name: deps.name, report: { member: { peerUrl: view().url } } };
      return [self, ...nodes.peers()].find(({ report }) => hostOf(report.member?.peerUrl) === hostOf(address))?.name;
    },
    whyOutside(name) {
      if (backend?.rivals(nodes).includes(name) === true) return "it is still in another etcd group";
      const { members, voters } = view();
      const isVoter = members.some((one) => one.name === name && one.role !== "learner");
      return member === undefined || isVoter || voters >= VOTERS_MAX ? undefined : "it is not in the etcd group yet";
    },
    async close() {
      stopping.abort();
      // Closing the client ends the calls of the current round.
      await Promise.all([backend?.client.close(), rounds]);
      await backend?.close();
    },
  };
}

function whyNeededBy({ members, voters, needed }: AgreementView): string[] {
  const others = members.filter(({ isSelf }) => isSelf !== true);
  const learners = others.filter(({ role }) => role === "learner");
  const left = others.filter(({ role, isUp }) => role !== "learner" && isUp === true).length;
  const isVoter = members.some(({ isSelf, role }) => isSelf === true && role !== "learner");
  return [
    ...(isVoter && left < needed ? [`etcd needs ${needed} of its ${voters} members, and would have ${left} without this node`] : []),
    ...learners.filter(({ isUp }) => isUp).map(({ name }) => `${name} is still joining the etcd group`),
  ];
}

function hostOf(url: string | undefined): string | undefined {
  return url === undefined ? undefined : new URL(url).host.replace(/^localhost:/, "127.0.0.1:");
}

const ALONE: AgreementView = { mode: "alone", hasMajority: true, voters: 0, needed: 0, members: [] };

function nodesOf({ name: ownName, replica, allAreKnown }: AgreementDeps): Omit<Nodes, "publish"> {
  const ownId = (): string => formatIncarnation(replica.self.id);
  const parsed = new WeakMap<object, { readonly text: string | undefined; readonly report: Report }>();
  const reportOf = (member: { readonly id: string }): Report => {
    const text = replica.reportOf(member);
    if (parsed.get(member)?.text !== text) parsed.set(member, { text, report: parseReport(text) });
    return parsed.get(member)?.report ?? {};
  };
  return {
    ownId,
    peers: () =>
      replica.membership
        .peers()
        .filter(({ leadsToSelf }) => !leadsToSelf)
        .map((member) => ({
          id: formatIncarnation(member.id),
          name: member.name || member.address,
          isUp: member.isUp,
          report: reportOf(member),
        })),
    hasTriedAll: () => allAreKnown() && replica.membership.peers().every(({ status }) => status !== "unknown"),
    goneIds: () => new Set(replica.members.rows.flatMap(({ id, belongs }) => (belongs === "here" ? [] : formatIncarnation(id)))),
    nameOf: (wanted) => (wanted === ownId() ? ownName : replica.members.rows.find(({ id }) => formatIncarnation(id) === wanted)?.name),
  };
}

async function runRounds(round: () => Promise<number>, log: Log, signal: AbortSignal): Promise<void> {
  let lastProblem = "";
  // The first round starts after the node is fully built.
  for (let waitMs = 0; await pause(waitMs, true, { signal }).catch(() => false);) {
    waitMs = await round().catch((error: unknown) => {
      const problem = error instanceof Error ? error.message : String(error);
      if (problem !== lastProblem && !signal.aborted) log.write("warn", `could not look after etcd, and will try again: ${problem}`);
      lastProblem = problem;
      return RETRY_MS;
    });
  }
}

/** Logs when agreed keys become available, and each reason for an outage that lasts. */
function createOutageLog(log: Log) {
  let sinceMs: number | undefined = performance.now();
  let logged: string | undefined = "";
  const isLong = (): boolean => sinceMs !== undefined && performance.now() - sinceMs > GRACE_MS;
  return {
    get isLong() {
      return isLong();
    },
    update({ why, leader }: AgreementView): void {
      sinceMs = why === undefined ? undefined : (sinceMs ?? performance.now());
      if (why === logged || (why !== undefined && !isLong())) return;
      logged = why;
      if (why === undefined) log.write("info", `agreed keys are available${leader === undefined ? "" : `; etcd's leader is ${leader}`}`);
      else log.write("warn", `agreed keys are unavailable: ${why}`);
    },
  };
}

async function resign(member: EtcdMember, view: () => AgreementView): Promise<void> {
  const untilMs = performance.now() + RESIGN_MS;
  member.isLeaving = true;
  while (member.isInGroup && performance.now() < untilMs) await pause(RESIGN_POLL_MS);
  if (!member.isInGroup) return;
  member.isLeaving = false;
  const { why, voters } = view();
  const reason = why ?? (voters <= 1 ? "it is the only member, and holds the agreed keys" : "the others would have no majority without it");
  const remedy = "Start the missing nodes or another node with --agree, or forget the lost ones, and leave again";
  throw new ConcordError("too-few-copies", `this node stays, because it cannot leave the etcd group: ${reason}. ${remedy}`);
}
