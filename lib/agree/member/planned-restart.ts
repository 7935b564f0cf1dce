/**
 * Restarts the member so that it trusts other cluster keys. All nodes see a new key file at about the same time, so the members take turns
 * through a key in etcd, and the group keeps its majority. The node's own requests wait meanwhile.
 */
import type { Log } from "../../core/ports.ts";
import type { EtcdClient, EtcdStatus } from "../client/client.ts";
import { isEtcdError } from "../client/error.ts";
import type { Runner } from "./runner.ts";

/** Outside the namespace of the agreed keys. */
const TURN_KEY = "concord-restart";
/** Frees the turn of a member that does not come back. */
const TURN_SECONDS = 30;
/** After this time, requests fail with the reason instead of waiting. */
const HOLD_MS = 8_000;
/** etcd would wait for the node's idle connections and watches. It has no request in progress, and is safe to kill. */
const STOP_MS = 100;

interface Restart {
  readonly sinceMs: number;
  /** The lease of the turn. Undefined if etcd could not grant one. */
  readonly lease: string | undefined;
}

export class PlannedRestart {
  readonly #client: EtcdClient;
  readonly #runner: Runner;
  readonly #log: Log;
  #current: Restart | undefined;

  constructor(client: EtcdClient, runner: Runner, log: Log) {
    this.#client = client;
    this.#runner = runner;
    this.#log = log;
  }

  /** Resolves with true if it has stopped the member, which the round then starts again. `successor`: another voter that serves. */
  async step(status: EtcdStatus | undefined, successor: string | undefined): Promise<boolean> {
    if (this.#current !== undefined) await this.#follow(this.#current, status);
    if (!this.#runner.trustsOldKeys) return false;
    // A member that does not serve takes nothing from the majority, and may need the new keys to serve again.
    const lease = status?.leader === undefined ? undefined : await this.#takeTurn().catch(withoutTurn);
    if (lease === false) return false;
    this.#log.write("info", "restarts its etcd member, because the cluster keys have changed");
    this.#current ??= { sinceMs: performance.now(), lease };
    if (status?.leader !== undefined) await this.#client.gate.close();
    if (status !== undefined && status.leader === status.header.memberId && successor !== undefined)
      await this.#client.moveLeader(successor).catch(ignoreEtcdError);
    await this.#runner.stop(STOP_MS);
    return true;
  }

  async #follow({ sinceMs, lease }: Restart, status: EtcdStatus | undefined): Promise<void> {
    if (status?.leader !== undefined || performance.now() - sinceMs > HOLD_MS) this.#client.gate.open();
    if (status?.leader === undefined) return;
    this.#current = undefined;
    if (lease !== undefined) await this.#client.leaseRevoke(lease).catch(ignoreEtcdError);
    this.#log.write("info", "its etcd member has restarted with the new cluster keys");
  }

  /** Resolves with the lease, or with false during another member's turn. */
  async #takeTurn(): Promise<string | false> {
    const { id: lease } = await this.#client.leaseGrant(TURN_SECONDS);
    const request = { compare: [{ key: TURN_KEY, modRevision: 0 }], success: [{ put: TURN_KEY, value: "", lease }] };
    if ((await this.#client.txn(request)).succeeded) return lease;
    await this.#client.leaseRevoke(lease).catch(ignoreEtcdError);
    return false;
  }
}

/** A full etcd grants no lease, and must not delay the removal of a key. Other failures pass, or end with the loss of the leader. */
function withoutTurn(error: unknown): false | undefined {
  if (!isEtcdError(error)) throw error;
  return error.kind === "no-space" ? undefined : false;
}

function ignoreEtcdError(error: unknown): undefined {
  if (!isEtcdError(error)) throw error;
  return undefined;
}
