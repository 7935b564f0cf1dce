/**
 * Who may call a route. This is decided before a byte of the request's body is read.
 *
 * The table of routes says who may call each of them (routes.ts). Here we find out who is asking:
 * - Peers sign each request with the cluster key, and get signed answers (auth/signature.ts). With TLS they show a certificate as well.
 * - Clients show a token. Where the node has no tokens, clients have to be on the same machine.
 *
 * A node without key, tokens and TLS has no such check, and listens on its own machine only.
 */
import type { IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";
import { whyElsewhere, type Elsewhere, type OwnMachineOptions } from "../../net/auth/own-machine.ts";
import { isSigned } from "../../net/auth/signature.ts";
import type { Role, Tokens } from "../../net/auth/tokens.ts";
import type { Seal, Verifier } from "../../net/auth/verifier.ts";
import { whoMay, type FoundCall } from "./find-route.ts";
import type { Who } from "./routes.ts";
import { answer, CLOSE, RETRY, withHeaders, type Answer } from "./exchange/answer.ts";
import { expectBody, readBodyBytes } from "./exchange/body.ts";
import { refusalAt } from "./exchange/problem.ts";

export interface Access {
  /** Clients show a token. */
  readonly needsToken: boolean;
  /** Whether the token that the request came with has been taken away since. */
  hasLostToken(incoming: IncomingMessage): boolean;
  /** Why a client may not read, or write; undefined when it may. For calls of gRPC, which have no routes. */
  whyNot(incoming: IncomingMessage, effect: "read" | "write"): Pick<Problem, "status" | "problem"> | undefined;
  /** Has the request carried out, or refuses it. */
  admit(call: FoundCall, carryOut: (call: FoundCall) => Answer | Promise<Answer>): Answer | Promise<Answer>;
}

export interface AccessOptions {
  /** Undefined without a cluster key. */
  readonly verifier: Verifier | undefined;
  /** As of now: the file may change. Undefined without tokens. */
  readonly tokens: () => Tokens | undefined;
  /** Which clients are answered: those with a token, those on the same machine, or any. */
  readonly clients: "token" | "this machine" | "anybody";
  /** What shows that a client is on the same machine. */
  readonly ownMachine: OwnMachineOptions;
  /** Peers show a certificate. */
  readonly certificates: boolean;
  /** For the log and for GET /status. */
  readonly onRefused: (from: string, problem: string) => void;
}

/** As RFC 6750 has it, where `error` is for those who have shown a token. */
const FOR_BEARERS = { "www-authenticate": 'Bearer realm="concord"' } as const;
const BAD_TOKEN = { "www-authenticate": 'Bearer realm="concord", error="invalid_token"' } as const;
const weakToken = (needed: Role): Readonly<Record<string, string>> => ({
  "www-authenticate": `Bearer realm="concord", error="insufficient_scope", scope="${needed}"`,
});
const FOR_PEERS = { "www-authenticate": 'Concord realm="concord"' } as const;

interface Problem {
  readonly status: 401 | 403 | 503;
  readonly problem: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Bodies of refused requests are thrown away for this long, so that the refusal arrives. */
const DISCARD = { bytesMax: 0, timeMs: 500 } as const;

export function createAccess(options: AccessOptions): Access {
  const { verifier, certificates, clients, onRefused } = options;

  const refuse = async ({ incoming, path }: FoundCall, { status, problem, headers = {} }: Problem): Promise<Answer> => {
    onRefused(incoming.socket.remoteAddress ?? "a closed connection", problem);
    return refusalAt(path, status, problem, { ...headers, ...(await discardBody(incoming)) });
  };

  /** A signed request: what comes back is signed too, whatever it is. */
  const admitSigned = async (call: FoundCall, checker: Verifier, carryOut: Parameters<Access["admit"]>[1]): Promise<Answer> => {
    const { incoming, url } = call;
    const { authorization = "", from = "" } = incoming.headers;
    const verdict = checker.check(authorization, { method: incoming.method ?? "", path: url, from });
    if (verdict.kind === "stranger") return refuse(call, notOurs(authorization));
    if (verdict.kind === "again") {
      const headers = { "content-type": "application/json", ...FOR_PEERS, ...(await discardBody(incoming)) };
      return sealed(answer(verdict.challenge, headers, 401), verdict.seal);
    }
    const problem = verdict.kind === "full" ? FULL : certificates ? certificateProblem(incoming) : undefined;
    if (problem !== undefined) return sealed(await refuse(call, problem), verdict.seal);
    if (verdict.kind === "peer") expectBody(incoming, verdict.digest);
    return sealed(await carryOut(call), verdict.seal);
  };

  return {
    needsToken: clients === "token",
    whyNot(incoming, effect) {
      const problem = clientProblem(options, incoming, effect === "write" ? "rw" : "ro");
      if (problem !== undefined) onRefused(incoming.socket.remoteAddress ?? "a closed connection", problem.problem);
      return problem;
    },
    admit(call, carryOut) {
      const { incoming } = call;
      const who = whoMay(call);
      if (who === "anybody") return carryOut(call);
      const isForBoth = who === "peer or writer" || who === "peer or reader";
      const signed = who === "peer" || (isForBoth && isSigned(incoming.headers.authorization ?? ""));
      if (signed && verifier !== undefined) return admitSigned(call, verifier, carryOut);
      const problem =
        who === "peer" ? (certificates ? certificateProblem(incoming) : undefined) : clientProblem(options, incoming, roleFor(call, who));
      return problem === undefined ? carryOut(call) : refuse(call, problem);
    },
    hasLostToken({ headers }) {
      const shown = tokenIn(headers);
      return clients === "token" && shown !== undefined && options.tokens()?.roleOf(shown) === undefined;
    },
  };
}

/** Signs an answer as a whole. Those to peers that sign are frames and short texts, which are in memory anyway. */
async function sealed(given: Answer, seal: Seal): Promise<Answer> {
  const { status, body } = given;
  const bytes = body instanceof ReadableStream ? new Uint8Array(await new Response(body).arrayBuffer()) : (body ?? "");
  return withHeaders({ ...given, body: body === undefined ? undefined : bytes }, { "authentication-info": seal(status, bytes) });
}

const FULL: Problem = { status: 503, problem: "too many senders at once; try again", headers: RETRY };

function notOurs(authorization: string): Problem {
  const problem = isSigned(authorization)
    ? "it is not signed with a key of this cluster: give the peer the same --cluster-key-file"
    : "peers sign with the cluster key here: start the peer with --cluster-key-file";
  return { status: 401, problem, headers: FOR_PEERS };
}

/** When the certificates end that were shown: a connection may be older than that. */
const ends = new WeakMap<TLSSocket, number>();

/** A resumed session does not show a certificate again, so it shows none. */
function certificateProblem({ socket }: IncomingMessage): Problem | undefined {
  const tls = socket as TLSSocket;
  const isGood = tls.authorized && !tls.isSessionReused();
  if (isGood && !ends.has(tls)) ends.set(tls, Date.parse(tls.getPeerCertificate().valid_to));
  if (isGood && Date.now() <= ends.get(tls)!) return undefined;
  const isShown = Object.keys(tls.getPeerCertificate()).length > 0;
  const refused = tls.authorized ? "CERT_HAS_EXPIRED" : String(tls.authorizationError);
  const why = isShown ? `the one shown is refused: ${refused}` : "there was none: start the peer with --tls-cert";
  return { status: 403, problem: `peers show a certificate of the cluster's CA here, and ${why}` };
}

/** Each may do what those before it may. */
const ROLES: readonly Role[] = ["metrics", "ro", "rw"];

function roleFor({ route }: FoundCall, who: Who): Role {
  if (who === "writer" || who === "peer or writer") return "rw";
  return route?.holdsNoData === true ? "metrics" : "ro";
}

function tokenIn({ authorization = "" }: IncomingMessage["headers"]): string | undefined {
  return /^Bearer +([^ ]+) *$/i.exec(authorization)?.[1];
}

function clientProblem({ tokens, clients, ownMachine }: AccessOptions, incoming: IncomingMessage, needed: Role): Problem | undefined {
  if (clients === "anybody") return undefined;
  if (clients === "this machine") {
    const why = whyElsewhere(incoming, ownMachine);
    return why === undefined ? undefined : { status: 403, problem: ELSEWHERE[why] };
  }
  const shown = tokenIn(incoming.headers);
  if (shown === undefined) return { status: 401, problem: "a token is needed here: Authorization: Bearer TOKEN", headers: FOR_BEARERS };
  const role = tokens()?.roleOf(shown);
  if (role === undefined) return { status: 401, problem: NO_SUCH_TOKEN, headers: BAD_TOKEN };
  if (ROLES.indexOf(role) >= ROLES.indexOf(needed)) return undefined;
  return { status: 403, problem: role === "ro" ? READS_ONLY : WATCHES_ONLY, headers: weakToken(needed) };
}

const NO_SUCH_TOKEN = "the token is not one of this node's: each node needs it in its token file, which it reads again when it changes";
const READS_ONLY = "this token may read and not write: take one that the token file lists with rw";

const WATCHES_ONLY = "this token is for metrics and reads no data: take one that the token file lists with ro or rw";

const OWN_MACHINE_ONLY = "without tokens this node answers clients on its own machine only";
const WITH_TOKENS = "start it with --token-file=FILE (concord keygen --tokens FILE makes one), and send Authorization: Bearer TOKEN";

/** What is to be done. */
const ELSEWHERE: Readonly<Record<Elsewhere, string>> = {
  elsewhere: `${OWN_MACHINE_ONLY}: ${WITH_TOKENS}`,
  forwarded: `${OWN_MACHINE_ONLY}, and a proxy has forwarded this request: ${WITH_TOKENS}`,
  "strange-name": `${OWN_MACHINE_ONLY}, by a name that it knows: use localhost, an IP address, or the name that it was given with --address`,
};

/** Says with a header when what follows on the connection may be the rest of the body. */
async function discardBody(incoming: IncomingMessage): Promise<Readonly<Record<string, string>>> {
  const { headers } = incoming;
  if (headers["transfer-encoding"] === undefined && (headers["content-length"] ?? "0") === "0") return {};
  const read = await readBodyBytes(incoming, DISCARD);
  return read.ok || !read.close ? {} : CLOSE;
}
