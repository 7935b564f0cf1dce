/** Adds a running node to the cluster at an operator's request. */
import { setTimeout as pause } from "node:timers/promises";
import type { Node } from "../cluster/node/node.ts";
import type { Replica } from "../cluster/replica/replica.ts";
import { ConcordError } from "../core/errors.ts";
import { baseUrl } from "./options.ts";

export interface JoinDeps {
  readonly name: string;
  readonly replica: Replica;
  readonly node: Pick<Node, "operate" | "discovered">;
  readonly group: { nameAt(address: string): string | undefined; whyOutside(name: string): string | undefined };
}

/** Together below the deadline of a request. */
const MEET_MS = 4_000;
const GROUP_MS = 4_000;
const POLL_MS = 50;

/** `given`: the node's address, or that of its etcd member if the node is known already. Resolves with its name; rejects with ConcordError. */
export async function joinNode(given: string, deps: JoinDeps): Promise<string> {
  const scheme = deps.replica.self.address.startsWith("https:") ? "https" : "http";
  const address = baseUrl(given.includes("://") ? given : `${scheme}://${given}`, "the address", {});
  const name = deps.group.nameAt(address) ?? (await meet(address, deps));
  if (await within(GROUP_MS, () => deps.group.whyOutside(name) === undefined)) return name;
  const advice = deps.group.whyOutside(name);
  throw new ConcordError("unavailable", `${name} is a member, but ${advice}: repeat the request, or see concord doctor`);
}

async function meet(address: string, { name, replica, node }: JoinDeps): Promise<string> {
  const { membership, self } = replica;
  if (address === self.address) return name;
  const isNew = membership.find(address) === undefined;
  node.discovered({ address, name: "", id: "", instance: "" });
  const refusal = () => replica.members.refused.find(({ peer }) => peer === address)?.why;
  const hasFailed = () => refusal() !== undefined || (isNew && membership.find(address)?.status === "dead");
  await within(MEET_MS, () => membership.find(address)?.isUp === true || hasFailed());
  const member = membership.find(address);
  if (member?.isUp === true) return member.name || address;
  if (isNew && member?.id === "") node.operate({ type: "forget", id: "", address });
  const why = refusal() ?? member?.problem?.why ?? "no other node answers there";
  throw new ConcordError("peer-failed", `${address} cannot join: ${why}. The address must be that of a running node's HTTP port`);
}

async function within(ms: number, isDone: () => boolean): Promise<boolean> {
  const untilMs = performance.now() + ms;
  while (!isDone() && performance.now() < untilMs) await pause(POLL_MS, undefined, { ref: false });
  return isDone();
}
