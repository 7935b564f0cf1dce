/**
 * Several nodes as one: a request goes to the node that answered last, and to the next one when that fails. Later the nearer ones are looked after: when one of
 * them is well again the next request goes there. Otherwise all clients would be with one node after the others were restarted in turn.
 *
 * A read is tried on each node. A write is tried on another one only when it surely was not taken: no connection came about, or the node
 * said so before it began. Everything else might be done twice, and with the value of the second time over what somebody else wrote in
 * between. A deletion by token is the exception: done twice it deletes the same again.
 */
import { ClientError, type ClientErrorDetails } from "./error.ts";
import { exchange, jsonIn, openStream, type Ask, type Reply, type Stream, type Transport } from "./exchange.ts";
import type { NodeState } from "./types.ts";
import { AS_JAVASCRIPT, type ValueForm } from "./value.ts";

export interface Attempt {
  readonly ask: Ask;
  /** A repeatable write does the same when it is done twice. */
  readonly kind: "read" | "write" | "repeatable write";
  /** A write that waits for copies may be stored although the node says that it is overloaded, or stopping. */
  readonly waitsForCopies?: boolean;
  /** To be done at the same node first. */
  readonly before?: Ask | undefined;
  /** Judges an answer: the failure that it amounts to, if it does. */
  readonly check?: (reply: Reply) => ClientError | undefined;
}

export interface Nodes {
  readonly addresses: readonly string[];
  /** In which form the program that asks has its values. */
  readonly form: ValueForm;
  ask(attempt: Attempt): Promise<Reply>;
  open(ask: Ask, silenceMsMax: number): Promise<Stream>;
  /** One of them alone, which is waited for no longer than that. */
  at(address: string, timeoutMsMax?: number): Nodes;
  /** The next request begins with this one. */
  prefer(address: string): void;
}

/** Between two looks after the nearer nodes, which only happen when there is something to ask for. */
const RETURN_AFTER_MS = 10_000;

/** Failures that another node may not have. */
const OF_ONE_NODE: ReadonlySet<string> = new Set([
  ...["unreachable", "timeout", "not-a-node", "internal", "damaged", "peer-failed"],
  ...["overloaded", "stopping", "storage-failed", "too-few-copies", "behind", "disk-full", "refused"],
  // Tokens are brought to the nodes one after the other.
  "no-token",
]);

/** Refusals before anything was written. */
const BEFORE_ANYTHING: ReadonlySet<string> = new Set(["overloaded", "stopping", "no-token"]);

export function createNodes(
  addresses: readonly string[],
  transport: Transport,
  form = AS_JAVASCRIPT,
  returnAfterMs = RETURN_AFTER_MS,
): Nodes {
  let preferred = 0;
  let movedMs = 0;
  const prefer = (at: number): void => {
    if (at !== preferred) movedMs = performance.now();
    preferred = at;
  };

  const returnToNearest = async (): Promise<void> => {
    const from = preferred;
    movedMs = performance.now();
    for (let at = 0; at < from; at++) {
      if ((await shareHeard(nodes, addresses[at]!)) <= 1 / 2) continue;
      // Somebody may have moved on meanwhile.
      if (preferred === from) prefer(at);
      return;
    }
  };

  /** Tries the nodes, beginning with the preferred one, until one succeeds or a failure is final. */
  const tryInTurn = async <T>(work: (node: string) => Promise<T>, mayGoOn: (error: ClientError) => boolean): Promise<T> => {
    if (preferred > 0 && performance.now() - movedMs > returnAfterMs) void returnToNearest();
    const first = preferred;
    const failures: ClientError[] = [];
    for (let i = 0; i < addresses.length; i++) {
      const at = (first + i) % addresses.length;
      try {
        const result = await work(addresses[at]!);
        // Where it began, another request may have moved on from meanwhile.
        if (i > 0) prefer(at);
        return result;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        // Whatever becomes of this request, the next one begins elsewhere.
        if (OF_ONE_NODE.has(error.code) && preferred === at) prefer((at + 1) % addresses.length);
        if (!mayGoOn(error)) throw error;
        failures.push(error);
      }
    }
    throw failures.length === 1 ? failures[0]! : together(failures);
  };

  const nodes: Nodes = {
    addresses,
    form,
    ask(attempt) {
      const { ask, before, check } = attempt;
      const once = async (node: string): Promise<Reply> => {
        // What fails before the request proper has not stored anything.
        if (before !== undefined) await exchange(transport, node, before).catch(rethrowAs(asNotTaken));
        const reply = await exchange(transport, node, ask);
        const problem = check?.(reply);
        if (problem !== undefined) throw problem;
        return reply;
      };
      const onceMore = async (node: string): Promise<Reply> => {
        try {
          return await once(node);
        } catch (error) {
          // A kept connection that the node has closed: with one node there is nobody else to ask.
          const broke = error instanceof ClientError && error.code === "unreachable" && error.mayBeStored;
          if (!broke || attempt.kind === "write" || addresses.length > 1) throw error;
          return once(node);
        }
      };
      const mayGoOn = (error: ClientError): boolean =>
        OF_ONE_NODE.has(error.code) && (attempt.kind !== "write" || wasNotTaken(error, attempt));
      return tryInTurn(onceMore, mayGoOn).catch(rethrowAs((error) => withOutcome(error, attempt)));
    },
    open: (ask, silenceMsMax) =>
      tryInTurn(
        (node) => openStream(transport, node, ask, silenceMsMax),
        (error) => OF_ONE_NODE.has(error.code),
      ),
    at: (address, timeoutMsMax = Infinity) =>
      createNodes([address], { ...transport, timeoutMs: Math.min(transport.timeoutMs, timeoutMsMax) }, form),
    prefer(address) {
      prefer(Math.max(0, addresses.indexOf(address)));
    },
  };
  return nodes;
}

class NotTaken extends ClientError {}

/** What is no ClientError is the reason of the caller's signal, and stays as it is. */
function rethrowAs(change: (error: ClientError) => ClientError): (error: unknown) => never {
  return (error) => {
    throw error instanceof ClientError ? change(error) : error;
  };
}

function asNotTaken(error: ClientError): ClientError {
  return new NotTaken(error.code, error.message, { ...detailsOf(error), mayBeStored: false });
}

/** Says of the last failure whether what was to be written may be stored. */
function withOutcome(error: ClientError, attempt: Attempt): ClientError {
  const mayBeStored = attempt.kind !== "read" && OF_ONE_NODE.has(error.code) && !wasNotTaken(error, attempt);
  return new ClientError(error.code, error.message, { ...detailsOf(error), mayBeStored });
}

function detailsOf({ status, hint, field, node, token, cause }: ClientError): ClientErrorDetails {
  return { status, hint, field, node, token, cause };
}

function wasNotTaken(error: ClientError, { waitsForCopies = false }: Attempt): boolean {
  if (error instanceof NotTaken) return true;
  if (error.code === "unreachable") return !error.mayBeStored;
  return BEFORE_ANYTHING.has(error.code) && !waitsForCopies;
}

/** The last failure, with all of them as its cause. */
function together(failures: readonly ClientError[]): ClientError {
  const last = failures[failures.length - 1]!;
  const message = `none of ${failures.length} nodes could answer; the last one: ${last.message}`;
  const mayBeStored = failures.some((failure) => failure.mayBeStored);
  return new ClientError(last.code, message, { ...detailsOf(last), mayBeStored, cause: new AggregateError(failures) });
}

/** GET /status: how the node is that answers, whom it hears, and how it was told to merge. */
export async function statusOf(nodes: Pick<Nodes, "ask">, signal?: AbortSignal): Promise<NodeState> {
  const reply = await nodes.ask({ kind: "read", ask: { method: "GET", path: "/status", signal, accepted: [200] } });
  const { name, version, ready, keys, hash, peers = [], attention = [], merge } = jsonIn(reply) as NodeState;
  const known = peers.map((peer) => ({ name: peer.name, address: peer.address, status: peer.status, inSync: peer.inSync }));
  return { node: reply.node, name, version, ready, keys, hash, peers: known, attention, merge };
}

/** For an answer that takes a node a millisecond. */
const ANSWER_MS_MAX = 3_000;

/**
 * Of all nodes that it knows, itself included; 0 when it does not answer. What answers and does not say, because the token may not ask or an older node
 * stands there, is given the benefit of the doubt, or as much as is said here.
 */
export async function shareHeard(nodes: Nodes, address: string, signal?: AbortSignal, shareIfUnsaid = 1): Promise<number> {
  try {
    const { peers, ready } = await statusOf(nodes.at(address, ANSWER_MS_MAX), signal);
    if (!ready) return 0;
    const met = peers.filter(({ status }) => status !== "unknown");
    const heard = met.filter(({ status }) => status !== "dead");
    return (1 + heard.length) / (1 + met.length);
  } catch (error) {
    signal?.throwIfAborted();
    return error instanceof ClientError && (error.code === "unreachable" || error.code === "timeout") ? 0 : shareIfUnsaid;
  }
}
