/**
 * The node's own etcd member. Each round observes etcd, publishes a report, and applies the decisions of own-step.ts and, on the leader,
 * of group-change.ts. Every decision follows from the current state, so a round may fail or be cut short anywhere.
 */
import { randomBytes } from "node:crypto";
import { ConcordError } from "../../core/errors.ts";
import type { AgreementView } from "../../core/interface/status.ts";
import { EtcdClient, type EtcdStatus } from "../client/client.ts";
import type { AgreementBackend, Nodes } from "./backend.ts";
import type { MemberFolder } from "./folder.ts";
import { VOTERS_MAX } from "./group-change.ts";
import { Leader } from "./leader.ts";
import { nextOwnStep, rivalsOf, rosterOf, type OwnStep } from "./own-step.ts";
import { PlannedRestart } from "./planned-restart.ts";
import { nodeIdOf, type GroupMember, type MemberReport } from "./report.ts";
import { Runner, type RunnerSettings } from "./runner.ts";
import { hasSpaceAlarm, Upkeep } from "./upkeep.ts";
import { countVoters, whyEnded, whyNoMajority } from "./view.ts";

export interface MemberSettings extends RunnerSettings {
  /** The address of the node. */
  readonly address: string;
  readonly mayFound: boolean;
}

const ROUND_MS = { busy: 100, idle: 500 };
const CALL = { timeoutMs: 1_000 };
/** Finds one agreed key (lib/agree/keys/record.ts). */
const KEYS = { key: "concord/keys/", end: "concord/keys0", limit: 1, keysOnly: true };
/** A member that is changing state is polled quickly for this long. */
const BUSY_MS = 10_000;

export class EtcdMember implements AgreementBackend {
  readonly client: EtcdClient;
  readonly #settings: MemberSettings;
  readonly #folder: MemberFolder;
  readonly #runner: Runner;
  readonly #leader: Leader;
  readonly #upkeep: Upkeep;
  readonly #restart: PlannedRestart;
  /** Undefined if etcd did not answer in the last round. */
  #status: EtcdStatus | undefined;
  #step: OwnStep = { kind: "wait", why: "its etcd member is starting" };
  #servedMs = performance.now();
  /** Undefined until the node has listened at its port, which it does only before it would found a group. */
  #isExpected: boolean | undefined;
  #hasKeys: boolean | undefined;
  #evicts: readonly string[] = [];
  /** Makes the leader remove this member, and keeps it from asking to join again. */
  isLeaving = false;

  constructor(settings: MemberSettings) {
    this.#settings = settings;
    this.#folder = settings.folder;
    this.client = new EtcdClient({ endpoints: [`unix:${settings.folder.socket}`] });
    this.#runner = new Runner(settings);
    this.#leader = new Leader(this.client, settings.log);
    this.#restart = new PlannedRestart(this.client, this.#runner, settings.log);
    this.#upkeep = new Upkeep(this.client, settings.quotaBytes, settings.log);
  }

  /** Whether the group may still count on this member. */
  get isInGroup(): boolean {
    return this.#runner.isRunning || this.#folder.hasData;
  }

  /**
   * Starts a new group from this member's data. The new group has a new id, so a forgotten flag does nothing at later starts. Rejects
   * with `invalid` if the node knows another group or has no data.
   */
  async recover(id: string): Promise<void> {
    const { group } = this.#folder.state;
    const { log, peerUrl } = this.#settings;
    if (group === undefined || group.replaces.includes(id))
      return log.write("warn", `--agree-recover is ignored and can be removed: this node is not in the etcd group ${id}`);
    if (group.id !== id) throw new ConcordError("invalid", `--agree-recover names the etcd group ${id}, but this node is in ${group.id}`);
    if (!this.#folder.hasData) {
      const remedy = "use it on a node that has. If none has, start over: stop all nodes and move the folder agree out of each data folder";
      throw new ConcordError("invalid", `--agree-recover would lose all agreed keys, because this node has no etcd data: ${remedy}`);
    }
    const next = { id: randomId(), replaces: [...group.replaces, id] };
    await this.#folder.save({ group: next, pending: "recovering", members: [], peerUrl });
    log.write("warn", `replaces the etcd group ${id} by ${next.id}, with the agreed keys that it holds`);
  }

  /** Has the leader remove the member of that name, which may belong to a node that is no longer listed. False if there is none. */
  evict(name: string, nodes: Nodes): boolean {
    const isNamed = (member: GroupMember) => [this.#nameOf(member, nodes), nodeIdOf(member.name), member.peerUrl].includes(name);
    const found = this.#folder.state.members.filter((member) => isNamed(member) && !this.#isUp(member, nodes));
    if (found.length === 1) this.#evicts = [...this.#evicts, found[0]!.id];
    return found.length === 1;
  }

  async step(nodes: Nodes): Promise<number> {
    if (this.#folder.state.name === undefined) await this.#folder.save({ name: newName(nodes) });
    await this.#runner.refreshTls();
    await this.#observe(nodes);
    if (await this.#restart.step(this.#status, this.#successor(nodes))) {
      this.#status = undefined;
      this.#servedMs = performance.now();
    }
    const { pending, peerUrl, group } = this.#folder.state;
    const hasMoved = peerUrl !== this.#settings.peerUrl;
    if ((group === undefined || hasMoved) && !this.#runner.isRunning && !nodes.hasTriedAll()) {
      nodes.publish({ member: { ...this.#report(nodes), roster: undefined } });
      return ROUND_MS.busy;
    }
    const before = this.#step.kind;
    this.#step = nextOwnStep({
      report: this.#report(nodes),
      peers: nodes.peers(),
      isFounding: pending !== undefined,
      isExpected: this.#isExpected === true,
      hasMoved,
      fault: this.#runner.fault,
      leaderlessMs: performance.now() - this.#servedMs,
    });
    if (this.#step.kind !== before) this.#servedMs = performance.now();
    await this.#apply(this.#step, nodes);
    const own = this.#report(nodes);
    nodes.publish({ member: own });
    const isChanging = own.state === "serving" && (await this.#serve(own, nodes));
    const isSettling = this.#status?.leader === undefined && performance.now() - this.#servedMs < BUSY_MS;
    return isChanging || isSettling || this.isLeaving ? ROUND_MS.busy : ROUND_MS.idle;
  }

  view(nodes: Nodes): AgreementView {
    const status = this.#status;
    const { group, name, members: known } = this.#folder.state;
    const members = known.map((member) => ({
      name: this.#nameOf(member, nodes),
      url: member.peerUrl,
      role: member.isLearner ? ("learner" as const) : member.id === status?.leader ? ("leader" as const) : ("voter" as const),
      isUp: this.#isUp(member, nodes),
      movedTo: this.#movedTo(member, nodes),
      ...(member.name === name && { isSelf: true }),
    }));
    members.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
    const why = this.#whyUnavailable(members, nodes);
    const { pid, restarts, isRelaying } = this.#runner;
    const about = status && { version: status.version, bytes: status.dbSize, isFull: hasSpaceAlarm(status) };
    const own = { url: this.#settings.peerUrl, pid, restarts, quotaBytes: this.#settings.quotaBytes };
    const mode = isRelaying ? "client" : "member";
    return { mode, group: group?.id, hasMajority: why === undefined, why, ...countVoters(members), members, ...about, ...own };
  }

  rivals(nodes: Nodes): string[] {
    const up = nodes.peers().filter(({ isUp }) => isUp);
    return [...rivalsOf(this.#folder.state.group, up), ...up.filter(({ report }) => report.external !== undefined)].map(({ name }) => name);
  }

  async close(): Promise<void> {
    // etcd waits for open client connections.
    await this.client.close();
    await this.#runner.stop();
    this.#folder.close();
  }

  #whyUnavailable(members: AgreementView["members"], nodes: Nodes): string | undefined {
    if (this.#step.kind === "wait") return this.#step.why;
    if (this.#status?.leader !== undefined) return this.#status.isLearner ? "it is joining the etcd group" : undefined;
    const { failure } = this.#runner;
    if (failure !== undefined) return whyEnded(failure);
    const isVoter = members.some(({ isSelf, role }) => isSelf === true && role !== "learner");
    const isLed = this.#fellows(nodes).some((report) => report.members !== undefined);
    if (isLed && !isVoter && !this.#runner.isRelaying) return "it is joining the etcd group";
    // The report of a leader that has just died or lost its majority stays for a moment.
    const isAlone = performance.now() - this.#servedMs > BUSY_MS && isLed;
    return isAlone ? "the other members have a leader, but this node's etcd is halted or cannot reach it" : whyNoMajority(members);
  }

  async #observe(nodes: Nodes): Promise<void> {
    const { isRunning, isRelaying } = this.#runner;
    const status = isRunning || isRelaying ? await this.client.status(CALL).catch(() => undefined) : undefined;
    // A learner does not answer this call.
    const list = status?.isLearner === false ? await this.client.memberList(CALL).catch(() => undefined) : undefined;
    const listed = list?.members.map(({ id, name, isLearner, peerUrls: [peerUrl = ""] }) => ({ id, name, isLearner, peerUrl }));
    const members = listed ?? this.#fellows(nodes).find((report) => report.members !== undefined)?.members;
    if (members !== undefined) await this.#folder.save({ members });
    this.#evicts = this.#evicts.filter((id) => this.#folder.state.members.some((member) => member.id === id));
    if (status?.leader !== undefined) {
      this.#servedMs = performance.now();
      this.#runner.forgetFailures();
      // Before anybody can join: a restart with --force-new-cluster would drop them again.
      await this.#folder.save({ pending: undefined });
    }
    if (status !== undefined) this.#hasKeys = await this.#checkKeys(nodes);
    this.#status = status?.isLearner === false && list === undefined ? undefined : status;
  }

  async #checkKeys(nodes: Nodes): Promise<boolean | undefined> {
    const { group, members } = this.#folder.state;
    if (members.length !== 1 || rivalsOf(group, nodes.peers()).length === 0) return undefined;
    return this.client.range(KEYS, CALL).then(
      ({ kvs }) => kvs.length > 0,
      () => undefined,
    );
  }

  async #apply(step: OwnStep, nodes: Nodes): Promise<void> {
    const { log, peerUrl } = this.#settings;
    switch (step.kind) {
      case "wait":
        return this.#runner.stop();
      case "adopt":
        await this.#discard(`it now belongs to the etcd group ${step.group.id}`, nodes);
        return this.#folder.save({ group: step.group, members: [], pending: undefined });
      case "discard":
        return this.#discard(step.why, nodes);
      case "found":
        if (this.#isExpected === undefined && this.#folder.state.group === undefined && nodes.peers().length === 0) {
          // The next round decides again, with the nodes that have appeared meanwhile.
          this.#isExpected = await this.#runner.isCalled();
          return;
        }
        if (this.#folder.state.group === undefined) {
          await this.#folder.save({ group: { id: randomId(), replaces: [] }, pending: "founding", peerUrl });
          log.write("info", `founds an etcd group for agreed keys, with its member on ${peerUrl}`);
        }
        return this.#runner.run();
      case "join":
        // The last status may have come through the relay, and then describes another member.
        this.#status = undefined;
        await this.#folder.save({ peerUrl });
        log.write(this.#runner.failure === undefined ? "info" : "debug", `joins the etcd group, with its member on ${peerUrl}`);
        return this.#runner.run(step.members);
      case "run":
        return this.#runner.run();
      case "relay":
        return this.#runner.relay(step.urls, this.#status?.leader === undefined);
    }
  }

  /** The new name tells the leader that the member with the old one will not return. */
  async #discard(why: string, nodes: Nodes): Promise<void> {
    await this.#runner.stop();
    this.#status = this.#hasKeys = undefined;
    const aside = await this.#folder.setDataAside();
    await this.#folder.save({ name: newName(nodes), peerUrl: this.#settings.peerUrl });
    this.#runner.forgetFailures();
    if (aside !== undefined && !this.isLeaving) this.#settings.log.write("warn", `moved its etcd data to ${aside}, because ${why}`);
  }

  /** The duties of a member that has a leader. Resolves with true while the group is changing. */
  async #serve(own: MemberReport, nodes: Nodes): Promise<boolean> {
    const status = this.#status!;
    if (status.isLearner) return true;
    const { members } = this.#folder.state;
    const others = this.#fellows(nodes);
    const listed = members.find(({ id, name }) => id === status.header.memberId && name === own.name);
    if (listed?.peerUrl === own.peerUrl) await this.#folder.save({ peerUrl: own.peerUrl });
    else if (listed !== undefined) await this.client.memberUpdate(listed.id, [own.peerUrl]);
    if (own.voters >= VOTERS_MAX && others.some(({ state }) => state === "empty")) await this.#runner.openExit();
    const ids = members.map(({ id }) => id);
    this.#upkeep.onStatus(status, ids);
    if (own.members === undefined) return false;
    return this.#leader.step({ own, members, others, goneIds: nodes.goneIds() }, (member) => this.#nameOf(member, nodes));
  }

  #report(nodes: Nodes): MemberReport {
    const { name, group, members } = this.#folder.state;
    const { peerUrl, address, mayFound } = this.#settings;
    const status = this.#runner.isRunning ? this.#status : undefined;
    const idle = this.#folder.hasData ? "stopped" : "empty";
    return {
      ...{ name: name!, peerUrl, address, group, mayFound, isLeaving: this.isLeaving },
      voters: members.filter(({ isLearner }) => !isLearner).length,
      state: status?.leader !== undefined ? "serving" : this.#runner.isRunning ? "running" : idle,
      roster: group === undefined ? rosterOf(nodes.ownId(), nodes.peers()) : undefined,
      members: status !== undefined && status.leader === status.header.memberId ? members : undefined,
      hasKeys: this.#hasKeys,
      evicts: this.#evicts.length > 0 ? this.#evicts : undefined,
      relay: this.#runner.exitUrl,
    };
  }

  /** The reports of the other nodes of this group that are up. */
  #fellows(nodes: Nodes): MemberReport[] {
    const id = this.#folder.state.group?.id;
    return nodes.peers().flatMap(({ isUp, report: { member } }) => (isUp && id !== undefined && member?.group?.id === id ? member : []));
  }

  #successor(nodes: Nodes): string | undefined {
    const { name, members } = this.#folder.state;
    return members.find((member) => member.name !== name && !member.isLearner && this.#isUp(member, nodes))?.id;
  }

  #isUp(member: GroupMember, nodes: Nodes): boolean {
    if (member.name === this.#folder.state.name) return this.#runner.isRunning;
    const report = this.#fellows(nodes).find(({ name, peerUrl }) =>
      member.name === "" ? peerUrl === member.peerUrl : name === member.name,
    );
    // While there is a leader, a member that does not follow it adds nothing to the majority.
    return report?.state === "serving" || (report?.state === "running" && this.#status?.leader === undefined);
  }

  #movedTo({ name, peerUrl }: GroupMember, nodes: Nodes): string | undefined {
    const isOwn = name === this.#folder.state.name;
    const current = isOwn ? this.#settings.peerUrl : this.#fellows(nodes).find((report) => report.name === name)?.peerUrl;
    return current === peerUrl ? undefined : current;
  }

  #nameOf({ name, peerUrl }: GroupMember, nodes: Nodes): string {
    const joiner = name === "" ? nodes.peers().find(({ report }) => report.member?.peerUrl === peerUrl)?.name : undefined;
    return joiner ?? nodes.nameOf(nodeIdOf(name)) ?? peerUrl;
  }
}

function newName(nodes: Nodes): string {
  return `${nodes.ownId()}-${randomBytes(3).toString("hex")}`;
}

function randomId(): string {
  return randomBytes(8).toString("hex");
}
