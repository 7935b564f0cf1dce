/** What every node does about agreed keys: it finds their prefixes, and without etcd it does not serve them beside other nodes. */
import { isUnderAny, parsePrefixReport } from "../../agree/keys/prefix-rules.ts";
import type { OrdinaryKeys } from "../../agree/keys/router.ts";
import { findProgram } from "../../agree/member/program.ts";
import { parseReport } from "../../agree/member/report.ts";
import type { PeerInbox } from "../../api/http/peer/peer.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import { ConcordError } from "../../core/errors.ts";
import type { LocalKv } from "../../core/interface/operation.ts";
import type { Clock, Log, StorageChange } from "../../core/ports.ts";
import { readAgreedFolder, type AgreedFolder } from "./folder.ts";
import type { Agreement } from "./agreement.ts";
import { membersMetIn } from "../members-file.ts";
import type { NodeOptions } from "../options.ts";
import type { NodePart } from "../parts.ts";

export interface AgreedPlan extends AgreedFolder {
  /** All prefixes known at the start. */
  readonly prefixes: readonly string[];
  /** The data folder lists other members. */
  readonly hasMet: boolean;
}

export interface AgreedKeys extends NodePart {
  /** The node serves agreed keys from its own store, so a second node would grant the same locks. */
  readonly isAlone: boolean;
  readonly backupRows?: () => AsyncIterable<readonly StorageChange[]>;
}

export interface AgreedKeysDeps {
  readonly agreedPlan: AgreedPlan;
  readonly agreement: Agreement | undefined;
  readonly name: string;
  readonly replica: Replica;
  /** The node's own store, without routing. */
  readonly kv: LocalKv;
  readonly stored: OrdinaryKeys;
  readonly clock: Clock;
  readonly log: Log;
  readonly valueBytesMax: number;
  /** Stops the node. */
  readonly fail: (error: Error) => void;
}

/** Pings carry all prefixes. */
const PREFIX_BYTES_MAX = 100;
const ADD_AGREE = "start every node with --agree, which runs etcd (apt-get install etcd-server), or with --agree=URL of an existing etcd";

/** The inbox of a lone node without etcd: a second node would grant the same locks. */
export const REFUSING_INBOX: PeerInbox = {
  stopped: new Error("this node keeps agreed keys without etcd, so it accepts no members: install etcd there and restart it with --agree"),
  backlog: { isFull: false },
  receive: (_from, _message, reply) => reply(undefined),
};

/** Checks what can be checked before any file is created. Rejects with `invalid`. */
export async function planAgreedKeys(options: NodeOptions, peers: readonly string[], address: string): Promise<AgreedPlan> {
  const { merge = [], folder, agree, mqtt } = options;
  const inFolder = await readAgreedFolder(folder);
  const given = merge.filter(({ policy }) => policy === "agreed").map(({ prefix }) => prefix);
  const prefixes = [...new Set([...given, ...inFolder.stored, ...inFolder.restored])];
  if (given.some((prefix) => Buffer.byteLength(prefix) > PREFIX_BYTES_MAX))
    throw invalid(`an agreed prefix can have at most ${PREFIX_BYTES_MAX} bytes`);
  const inner = merge.find(({ prefix, policy }) => policy !== "agreed" && isUnderAny(prefixes, prefix));
  if (inner !== undefined) {
    const outer = prefixes.find((prefix) => inner.prefix.startsWith(prefix));
    throw invalid(`all keys under ${JSON.stringify(outer)} are agreed, and stay so: remove the rule ${inner.prefix}=${inner.policy}`);
  }
  const hasEtcd = agree !== undefined && ((agree.endpoints ?? agree.program) !== undefined || findProgram("etcd") !== undefined);
  const hasMet = folder !== undefined && membersMetIn(folder).length > 0;
  const plan = { ...inFolder, prefixes, hasMet };
  if (hasEtcd || prefixes.length === 0) return plan;
  const [stored] = inFolder.stored;
  if (stored !== undefined) {
    const afresh = "For a new cluster, choose another folder with --data=DIR";
    throw invalid(`this node's cluster keeps the keys under ${JSON.stringify(stored)} in etcd: ${ADD_AGREE}. ${afresh}`);
  }
  // With --agree, the message about the missing program is more precise.
  if (agree !== undefined || (peers.every((peer) => peer === address) && mqtt === undefined && !hasMet)) return plan;
  throw invalid(`keys under ${JSON.stringify(prefixes[0])} are agreed, which on several nodes needs etcd: ${ADD_AGREE}`);
}

export function withoutEtcd({ agreedPlan, agreement, replica, kv, clock, fail }: AgreedKeysDeps, { folder }: NodeOptions): AgreedKeys {
  let hasFailed = false;
  // A prefix cannot become active without its members, so this only stops a node that joins later or has lost its folder.
  const checkPeers = (): void => {
    for (const member of replica.membership.peers()) {
      const text = replica.reportOf(member);
      const states = text === undefined ? undefined : parsePrefixReport(parseReport(text).prefixes)?.states;
      const [prefix] = states?.find(([, state]) => state === "active") ?? [];
      if (prefix === undefined || hasFailed) continue;
      hasFailed = true;
      fail(invalid(`${member.name} keeps the keys under ${JSON.stringify(prefix)} in etcd, and this node would not: ${ADD_AGREE}`));
    }
  };
  return {
    isAlone: agreement !== undefined || agreedPlan.prefixes.length > 0,
    async start({ opened }) {
      void opened.then(checkPeers);
      if (agreedPlan.restored.length === 0) return;
      // They must be stored before the node serves, and a primary accepts no write until then.
      if (replica.primary !== undefined) throw invalid("to load the agreed keys of the restored backup, start once without --primary");
      const { loadRestored } = await import("./restored.ts");
      await loadRestored(folder!, clock, (operation) => kv.apply([operation]));
    },
    onTick: checkPeers,
  };
}

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}
