/** Prepares agreement at startup. Everything that can be wrong with the settings fails here, before etcd runs. */
import type { KeyObject } from "node:crypto";
import { lookup } from "node:dns/promises";
import { ConcordError } from "../../core/errors.ts";
import type { Log } from "../../core/ports.ts";
import { isLoopback } from "../../net/auth/loopback.ts";
import { MemberFolder } from "./folder.ts";
import { EtcdMember } from "./member.ts";
import { ELECTION_MS, type AgreeOptions } from "./options.ts";
import { addressIn, choosePort, urlOf } from "./peer-port.ts";
import { QUOTA_BYTES } from "./upkeep.ts";

export interface HostNode {
  /** The URL under which the peers know the node. */
  readonly address: string;
  /** The interface and port on which it serves peers. The port is 0 if the system chose it. */
  readonly hostname: string;
  readonly port: number;
  readonly folder: string | undefined;
  readonly joins: boolean;
  readonly keys: (() => readonly KeyObject[]) | undefined;
  readonly log: Log;
}

/** Throws `invalid` if the member could not run safely. */
export function checkMemberHost(hostname: string, hasKey: boolean): void {
  if (process.platform === "win32")
    throw new ConcordError("invalid", "a node cannot run its own etcd member on Windows: start etcd yourself and use --agree=URL");
  if (hasKey || isLoopback(hostname)) return;
  const remedy = "add --cluster-key-file=FILE (concord keygen FILE creates one), or listen on 127.0.0.1";
  throw new ConcordError("invalid", `etcd on ${hostname} would let anyone on that network read and change the agreed keys: ${remedy}`);
}

/** Rejects with ConcordError. The member starts with its first round. */
export async function openMember(program: string, options: AgreeOptions, node: HostNode): Promise<EtcdMember> {
  const { address, keys, log } = node;
  const hostname = options.hostname ?? node.hostname;
  // etcd listens only on IP addresses. If the name does not resolve, choosing the port reports it.
  const { address: listenHost } = await lookup(hostname === "localhost" ? "127.0.0.1" : hostname).catch(() => ({ address: hostname }));
  const isWildcard = /^[0.:]+$/.test(listenHost);
  const host = isLoopback(listenHost) ? listenHost : options.hostname === undefined || isWildcard ? addressIn(address).host : hostname;
  let folder: MemberFolder | undefined;
  try {
    folder = new MemberFolder(node.folder);
    const known = folder.state.peerUrl;
    const remembered = known === undefined ? undefined : addressIn(known).port;
    const peerUrl = urlOf(host, await choosePort({ host: listenHost, given: options.port, remembered, nodePort: node.port }));
    if (!folder.hasData) await folder.save({ peerUrl });
    const { electionMs = ELECTION_MS.usual, quotaBytes = QUOTA_BYTES } = options;
    const member = new EtcdMember({
      program,
      folder,
      listenHost,
      peerUrl,
      electionMs,
      quotaBytes,
      keys,
      log,
      address,
      mayFound: !node.joins,
    });
    if (options.recover !== undefined) await member.recover(options.recover);
    return member;
  } catch (error) {
    folder?.close();
    if (error instanceof ConcordError) throw error;
    const problem = `the folder for etcd cannot be prepared: ${(error as Error).message}`;
    throw new ConcordError("storage-failed", `${problem}. Check its permissions and the free space`, { cause: error });
  }
}
