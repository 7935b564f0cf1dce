/** Finds the primary for each call. A call waits during a takeover, and goes to the next primary only if that is safe. */
import { NOT_JOINED } from "../../cluster/maintenance/filling.ts";
import { SLOW_FACTOR } from "../../cluster/primary/peer.ts";
import type { Peer, Replica } from "../../cluster/replica/replica.ts";
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError, NoPrimaryError } from "../../core/errors.ts";
import type { Primary, PrimaryNode } from "../../core/interface/primary.ts";
import { THIS_PROCESS, type Requester } from "../../core/interface/requester.ts";
import { isElsewhere } from "../../core/routing/spread.ts";
import { DeliveryError, type OnceClient } from "../../net/transport/once.ts";
import { isWrite, WRONG_NODE, type KeyCall, type ResultOf, type Scope } from "../forwarding/calls.ts";
import type { Holder } from "../forwarding/holder.ts";
import { ForwardingPeer } from "../forwarding/peer.ts";
import { runOnce, Wakeups, type Server, type Servers } from "../forwarding/servers.ts";
import { refusalOf } from "./gate.ts";
import { PrimaryWait } from "./wait.ts";

/** How long a call waits for a primary, beyond the failover time. */
const TAKEOVER_MS = 5_000;

const TOO_SLOW = "the primary is busy with slow commands, and nothing was done: try again, and look for them in INFO commandstats";

export interface PrimaryServersDeps {
  readonly primary: Primary;
  readonly replica: Pick<Replica, "membership" | "members">;
  readonly holder: Holder;
  readonly client: OnceClient;
  /** Requests have waited for a primary until now. */
  readonly onStall: () => void;
}

export type ForwardListener = (to: string, answer: Promise<unknown>) => void;

export class PrimaryServers implements Servers {
  /** Told of each write that goes to another node, except for blocking commands. */
  onForward: ForwardListener | undefined;
  readonly #deps: PrimaryServersDeps;
  readonly #peers = new WeakMap<Peer, ForwardingPeer>();
  readonly #wakeups = new Wakeups();
  /** The addresses of earlier primaries, which may still have calls. */
  readonly #former = new Set<string>();
  #last: PrimaryNode | undefined;
  #movedMs = -Infinity;
  /** When the primary was last known to serve, here or elsewhere. */
  #servedMs = -Infinity;
  #isDraining = false;

  constructor(deps: PrimaryServersDeps) {
    this.#deps = deps;
  }

  async call<C extends KeyCall>(scope: Scope, call: C, client: Requester = THIS_PROCESS): Promise<ResultOf<C>> {
    const mayBlock = call.method === "commands" && call.mayBlock;
    const run = async (server: Server): Promise<ResultOf<C>> => {
      // The primary could pop an element before the cancellation arrives.
      if (mayBlock && client.signal?.aborted === true && isWrite(call))
        throw new ConcordError("stopping", "the connection is closing; nothing was popped");
      const { current } = this.#deps.primary;
      const answer = runOnce(server, call, client);
      if (current?.isSelf === false && isWrite(call) && !mayBlock) this.onForward?.(current.address, answer);
      return answer;
    };
    return (await this.cover(scope, run, mayBlock))[0]!;
  }

  async cover<T>(
    { partitions }: Scope,
    work: (server: Server, partitions: readonly Partition[]) => Promise<T>,
    mayBlock = false,
  ): Promise<T[]> {
    const { primary } = this.#deps;
    const wait = new PrimaryWait(mayBlock);
    for (;;) {
      const { route, current } = primary;
      const server = route === "wait" ? undefined : this.#serverOf(current);
      const attempt = wait.attempt();
      try {
        if (server !== undefined) return [await work(server, partitions)];
      } catch (error) {
        if (!isElsewhere(error) && !(error instanceof DeliveryError)) throw error;
        // The primary says in its heartbeats that it serves, and so refuses only while its lease has lapsed.
        if (isElsewhere(error) && error.message !== WRONG_NODE && primary.route === "forward") this.#servedMs = performance.now();
        attempt.fail(error, isElsewhere(error) && current !== primary.current);
      }
      await this.#beforeRetry(wait, current);
    }
  }

  /** Rejects if the call must not wait any longer. `tried`: the primary of its last attempt. */
  async #beforeRetry(wait: PrimaryWait, tried: PrimaryNode | undefined): Promise<void> {
    const { primary, onStall } = this.#deps;
    if (this.#isDraining) throw new ConcordError("stopping", "this node is stopping; ask another one");
    const refusal = refusalOf(primary);
    if (refusal !== undefined) throw new NoPrimaryError(refusal);
    const verdict = wait.verdict(primary.options.failoverMs + TAKEOVER_MS, this.#servedMs);
    if (verdict === "no-primary") throw unavailable(this.#deps, wait.failure);
    if (verdict === "slow-primary") throw new ConcordError("overloaded", TOO_SLOW);
    const pauseMs = wait.nextPauseMs();
    if (tried === primary.current) await this.#wakeups.pause(pauseMs);
    if (wait.isStall) onStall();
  }

  /** Only the node that accepted a write can count its copies. */
  hasLeftWrites(_: Partition, withinMs: number): boolean {
    return performance.now() - this.#movedMs <= withinMs;
  }

  allOf(): Server[] {
    const server = this.#serverOf(this.#deps.primary.current);
    return server === undefined ? [] : [server];
  }

  peerOf(member: Peer): ForwardingPeer {
    const { client, primary } = this.#deps;
    const known = this.#peers.get(member);
    if (known !== undefined) return known;
    // The primary holds its replies for this long if its followers are slow.
    const peer = new ForwardingPeer(member, client, { holdsMs: SLOW_FACTOR * primary.options.failoverMs });
    this.#peers.set(member, peer);
    return peer;
  }

  /** Call when the primary or the route has changed, and about once a second. */
  update(): void {
    const last = this.#last;
    const { current, route, whyCutOff } = this.#deps.primary;
    if (route === "here") this.#servedMs = performance.now();
    if (current !== undefined) {
      this.#last = current;
      if (last !== undefined && last.id !== current.id) {
        this.#movedMs = performance.now();
        if (!last.isSelf) this.#former.add(last.address);
      }
      this.#former.delete(current.address);
    }
    // No successor will be announced here, so the calls to a silent primary would wait for their timeouts.
    if (whyCutOff !== undefined && this.#last?.isSelf === false) this.#former.add(this.#last.address);
    for (const address of this.#former) this.#endCallsIfSilent(address);
    this.#wakeups.wakeAll();
  }

  /** Calls no longer wait for a primary. */
  drain(): void {
    this.#isDraining = true;
    this.#wakeups.wakeAll();
  }

  /** A former primary that is in reach answers its calls itself, so that a handover leaves no outcome unknown. */
  #endCallsIfSilent(address: string): void {
    const { primary, replica } = this.#deps;
    if (primary.status().reached.some((node) => node.address === address)) return;
    this.#former.delete(address);
    const member = replica.membership.find(address);
    if (member === undefined) return;
    if (this.#peers.has(member)) this.#deps.onStall();
    this.#peers.get(member)?.end("it is no longer the primary");
    this.#peers.delete(member);
  }

  #serverOf(node: PrimaryNode | undefined): Server | undefined {
    if (node?.isSelf === true) return this.#deps.holder;
    const member = node && this.#deps.replica.membership.find(node.address);
    return member && this.peerOf(member);
  }
}

function unavailable({ primary, replica }: PrimaryServersDeps, failure: Error | undefined): ConcordError {
  const { current } = primary;
  const { waitsFor } = primary.status();
  if (waitsFor !== undefined) return new NoPrimaryError(`this node waits for ${waitsFor}, the last primary; see concord status`);
  if (current === undefined && replica.members.awaitsFirstAnswer) return new NoPrimaryError(`${NOT_JOINED}; check --join`);
  if (current === undefined) return new NoPrimaryError("the cluster has no primary at present; see concord status");
  const why = failure?.message ?? "it is taking over";
  return new NoPrimaryError(`the primary, ${current.name} at ${current.address}, does not serve this node (${why})`);
}
