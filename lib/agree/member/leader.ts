/** Applies the changes that group-change.ts decides, while this node's member leads. */
import type { Log } from "../../core/ports.ts";
import type { EtcdClient } from "../client/client.ts";
import { isEtcdError } from "../client/error.ts";
import { nextGroupChange, type GroupChange, type GroupSituation } from "./group-change.ts";
import type { GroupMember } from "./report.ts";

export class Leader {
  readonly #client: EtcdClient;
  readonly #log: Log;
  #learner: { readonly id: string; readonly sinceMs: number } | undefined;
  #failedUrls: readonly string[] = [];

  constructor(client: EtcdClient, log: Log) {
    this.#client = client;
    this.#log = log;
  }

  /** Resolves with false if the group needs no change. After a failed change, the next round decides again from etcd's member list. */
  async step(situation: Omit<GroupSituation, "learnerMs" | "failedUrls">, nameOf: (member: GroupMember) => string): Promise<boolean> {
    const id = situation.members.find(({ isLearner }) => isLearner)?.id;
    if (id !== this.#learner?.id) this.#learner = id === undefined ? undefined : { id, sinceMs: performance.now() };
    const learnerMs = this.#learner === undefined ? 0 : performance.now() - this.#learner.sinceMs;
    const change = nextGroupChange({ ...situation, learnerMs, failedUrls: this.#failedUrls });
    if (change === undefined) return id !== undefined;
    try {
      await this.#apply(change, nameOf);
    } catch (error) {
      if (!isEtcdError(error)) throw error;
      this.#log.write("debug", `etcd did not ${change.kind} a member: ${error.message}`);
    }
    return true;
  }

  async #apply(change: GroupChange, nameOf: (member: GroupMember) => string): Promise<void> {
    if (change.kind === "add") {
      await this.#client.memberAdd([change.peerUrl]);
      return;
    }
    const { id, peerUrl, isLearner } = change.member;
    if (change.kind === "remove") {
      await this.#client.memberRemove(id);
      if (isLearner) this.#failedUrls = [...this.#failedUrls.filter((url) => url !== peerUrl), peerUrl];
      return this.#log.write("info", `removed ${nameOf(change.member)} from the etcd group: ${change.why}`);
    }
    if (change.kind === "hand-over") return this.#client.moveLeader(id);
    await this.#client.memberPromote(id);
    this.#log.write("info", `${nameOf(change.member)} now votes in the etcd group`);
  }
}
