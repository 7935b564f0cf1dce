/**
 * Access control, as Hono middleware. It runs before any of the request body is read.
 *
 * The route table (routes.ts) says who may call each route. This file authenticates the caller:
 * - Peers sign each request with the cluster key and get signed responses (net/auth/signature.ts). With TLS they also present a certificate.
 * - Clients send a token. On a node without tokens they must be on the same machine.
 *
 * A node without a key, tokens and TLS has no such check, and only listens on loopback.
 */
import type { IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";
import type { Next } from "hono";
import { SENDER_HEADER, CLOCK_HEADER } from "../../core/wire/transport.ts";
import { nonLocalReason, type NonLocalReason, type OwnMachineOptions } from "../../net/auth/own-machine.ts";
import { digestOf, isSigned } from "../../net/auth/signature.ts";
import type { Role, Tokens } from "../../net/auth/tokens.ts";
import type { Seal, Verifier } from "../../net/auth/verifier.ts";
import { rawUrl, type HttpContext, type Middleware } from "./io/context.ts";
import { HttpError, RETRY, type HeaderValues } from "../../net/http/errors.ts";
import { errorResponse, json, respond } from "./io/response.ts";
import { expectBody, hasBody, readBodyBytes } from "./io/body.ts";
import { requiredAccess, type RouteMatch, type Who } from "./routes.ts";
import { isAboutDates } from "../../net/auth/tls-reason.ts";

export interface Access {
  /** Clients must send a token. */
  readonly needsToken: boolean;
  /** Whether the request's token has been revoked since it was checked. */
  isTokenRevoked(incoming: IncomingMessage): boolean;
  /** The reason to deny a read or a write, or undefined to allow it. For gRPC calls, which have no routes. */
  denialFor(incoming: IncomingMessage, effect: "read" | "write"): Pick<Denial, "status" | "problem"> | undefined;
  /** Checks a frame on the connection that `incoming` has opened, as for POST /peer. Returns undefined to deny it. */
  sealFor(incoming: IncomingMessage, authorization: string, frame: Uint8Array): Seal | undefined;
  /** The middleware for one route. */
  authorize(match: RouteMatch): Middleware;
}

export interface AccessOptions {
  /** Undefined without a cluster key. */
  readonly verifier: Verifier | undefined;
  /** The current tokens, since the file may change. Undefined without a token file. */
  readonly tokens: () => Tokens | undefined;
  /** Which clients are served: those with a token, those on the same machine, or all. */
  readonly clients: "token" | "this machine" | "anybody";
  /** How to recognise a client on the same machine. */
  readonly ownMachine: OwnMachineOptions;
  /** Peers must present a certificate. */
  readonly certificates: boolean;
  /** For the log and for GET /status. `sender`: the node id that the request claims. */
  readonly onDenied: (from: string, problem: string, sender?: string) => void;
}

/** RFC 6750: `error` is only sent to clients that presented a token. */
const FOR_BEARERS = { "www-authenticate": 'Bearer realm="concord"' } as const;
const BAD_TOKEN = { "www-authenticate": 'Bearer realm="concord", error="invalid_token"' } as const;
const insufficientScope = (needed: Role): HeaderValues => ({
  "www-authenticate": `Bearer realm="concord", error="insufficient_scope", scope="${needed}"`,
});
const FOR_PEERS = { "www-authenticate": 'Concord realm="concord"' } as const;

interface Denial {
  readonly status: 401 | 403 | 503;
  readonly problem: string;
  readonly headers?: HeaderValues;
}

/** The body of a rejected request is discarded for this long, so that the client can read the error. */
const DISCARD = { bytesMax: 0, timeMs: 500 } as const;

export function createAccess(options: AccessOptions): Access {
  const { verifier, certificates, clients, onDenied } = options;

  const deny = async (c: HttpContext, { status, problem, headers }: Denial): Promise<Response> => {
    const { incoming } = c.env;
    onDenied(incoming.socket.remoteAddress ?? "a closed connection", problem, incoming.headers[SENDER_HEADER]?.toString());
    return errorResponse(c, new HttpError(status, problem, { headers: { ...headers, ...(await discardBody(incoming)) } }));
  };

  /** Every response to a correctly signed request is signed too, including errors. */
  const authorizePeer = async (c: HttpContext, next: Next, checker: Verifier): Promise<void> => {
    const { incoming } = c.env;
    const { authorization = "", from = "" } = incoming.headers;
    const verdict = checker.check(authorization, { method: incoming.method ?? "", path: rawUrl(c.env), from });
    if (verdict.kind === "stranger") {
      c.res = await deny(c, unknownSender(authorization));
      return;
    }
    const denial = verdict.kind === "full" ? TOO_MANY_SENDERS : certificates ? checkCertificate(incoming) : undefined;
    if (verdict.kind === "again") {
      c.res = json(c, verdict.challenge, 401, { ...FOR_PEERS, ...(await discardBody(incoming)) });
    } else if (denial === undefined) {
      if (verdict.kind === "peer") expectBody(incoming, verdict.digest);
      await next();
    } else {
      c.res = await deny(c, denial);
    }
    if (verdict.isKeyValid()) return signResponse(c, verdict.seal);
    // A poll may have waited for minutes, and its response holds data. Hono would keep that response's headers.
    c.res = undefined;
    c.res = await deny(c, unknownSender(authorization));
  };

  return {
    needsToken: clients === "token",
    denialFor(incoming, effect) {
      const denial = checkClient(options, incoming, effect === "write" ? "rw" : "ro");
      if (denial !== undefined) onDenied(incoming.socket.remoteAddress ?? "a closed connection", denial.problem);
      return denial;
    },
    sealFor(incoming, authorization, frame) {
      if (certificates && checkCertificate(incoming) !== undefined) return undefined;
      if (verifier === undefined) return () => "";
      const verdict = verifier.check(authorization, { method: "POST", path: "/peer", from: incoming.headers.from ?? "" });
      return verdict.kind === "peer" && verdict.digest === digestOf(frame) ? verdict.seal : undefined;
    },
    authorize: (match) => async (c, next) => {
      const { incoming } = c.env;
      const who = requiredAccess(match, incoming.method);
      if (who === "anybody") return next();
      const isForBoth = who === "peer or writer" || who === "peer or reader";
      const signed = who === "peer" || (isForBoth && isSigned(incoming.headers.authorization ?? ""));
      if (signed && verifier !== undefined) return authorizePeer(c, next, verifier);
      const denial =
        who === "peer" ? (certificates ? checkCertificate(incoming) : undefined) : checkClient(options, incoming, roleFor(match, who));
      if (match.route?.exposesNoData === true)
        c.set("mayNotSeeKeys", options.tokens()?.roleOf(tokenIn(incoming.headers) ?? "") === "metrics");
      return denial === undefined ? next() : deny(c, denial);
    },
    isTokenRevoked({ headers }) {
      const token = tokenIn(headers);
      return clients === "token" && token !== undefined && options.tokens()?.roleOf(token) === undefined;
    },
  };
}

/** The signature covers the whole body. Responses to peers are frames and short texts, which are in memory anyway. */
async function signResponse(c: HttpContext, seal: Seal): Promise<void> {
  const { status, headers, body } = c.res;
  const bytes = new Uint8Array(await c.res.arrayBuffer());
  const signed = { ...Object.fromEntries(headers), "authentication-info": seal(status, bytes) };
  // Cleared first, or Hono would copy the old response's headers into yet another Response.
  c.res = undefined;
  // The body has already been counted.
  c.set("unread", undefined);
  c.res = body === null ? new Response(null, { status, headers: signed }) : respond(c, bytes, status, signed);
}

const TOO_MANY_SENDERS: Denial = { status: 503, problem: "too many senders at once; try again", headers: RETRY };

function unknownSender(authorization: string): Denial {
  const problem = isSigned(authorization)
    ? "it is not signed with a key of this cluster: give the peer the same --cluster-key-file"
    : "peers sign with the cluster key here: start the peer with --cluster-key-file";
  return { status: 401, problem, headers: FOR_PEERS };
}

/** The expiry time of each connection's certificate. A connection may outlive its certificate. */
const expiries = new WeakMap<TLSSocket, number>();

const NO_CERTIFICATE =
  "there was none: start the peer with --tls-cert. Behind a proxy that ends TLS, give all nodes a cluster key instead of --tls-cert";

/** A resumed TLS session presents no certificate, so it counts as having none. */
function checkCertificate({ socket }: IncomingMessage): Denial | undefined {
  const tls = socket as TLSSocket;
  const isGood = tls.authorized && !tls.isSessionReused();
  if (isGood && !expiries.has(tls)) expiries.set(tls, Date.parse(tls.getPeerCertificate().valid_to));
  if (isGood && Date.now() <= expiries.get(tls)!) return undefined;
  const isPresented = Object.keys(tls.getPeerCertificate()).length > 0;
  const code = tls.authorized ? "CERT_HAS_EXPIRED" : String(tls.authorizationError);
  const why = isPresented ? `the one presented was rejected: ${code}` : NO_CERTIFICATE;
  const problem = `peers must present a certificate from the cluster's CA, but ${why}`;
  if (!isAboutDates(code)) return { status: 403, problem };
  // `concord doctor` compares this clock with its own.
  const now = new Date();
  return {
    status: 403,
    problem: `${problem}; the clock here shows ${now.toISOString().slice(0, 16)}Z`,
    headers: { [CLOCK_HEADER]: String(now.getTime()) },
  };
}

/** Each role includes the rights of those before it. */
const ROLES: readonly Role[] = ["metrics", "ro", "rw"];

function roleFor({ route }: RouteMatch, who: Who): Role {
  if (who === "writer" || who === "peer or writer") return "rw";
  return route?.exposesNoData === true ? "metrics" : "ro";
}

function tokenIn({ authorization = "" }: IncomingMessage["headers"]): string | undefined {
  return /^Bearer +([^ ]+) *$/i.exec(authorization)?.[1];
}

function checkClient({ tokens, clients, ownMachine }: AccessOptions, incoming: IncomingMessage, needed: Role): Denial | undefined {
  if (clients === "anybody") return undefined;
  if (clients === "this machine") {
    const why = nonLocalReason(incoming, ownMachine);
    return why === undefined ? undefined : { status: 403, problem: NON_LOCAL_MESSAGES[why] };
  }
  const token = tokenIn(incoming.headers);
  if (token === undefined) return { status: 401, problem: "a token is needed here: Authorization: Bearer TOKEN", headers: FOR_BEARERS };
  const role = tokens()?.roleOf(token);
  if (role === undefined) return { status: 401, problem: NO_SUCH_TOKEN, headers: BAD_TOKEN };
  if (ROLES.indexOf(role) >= ROLES.indexOf(needed)) return undefined;
  return { status: 403, problem: role === "ro" ? READS_ONLY : METRICS_ONLY, headers: insufficientScope(needed) };
}

const NO_SUCH_TOKEN = "the token is not one of this node's: each node needs it in its token file, which it reads again when it changes";
const READS_ONLY = "this token is read-only: use one that the token file lists with rw";

const METRICS_ONLY = "this token can only read metrics: use one that the token file lists with ro or rw";

const OWN_MACHINE_ONLY = "without tokens this node answers clients on its own machine only";
const WITH_TOKENS = "start it with --token-file=FILE (concord keygen --tokens FILE makes one), and send Authorization: Bearer TOKEN";

/** The error message for each reason. */
const NON_LOCAL_MESSAGES: Readonly<Record<NonLocalReason, string>> = {
  elsewhere: `${OWN_MACHINE_ONLY}: ${WITH_TOKENS}`,
  forwarded: `${OWN_MACHINE_ONLY}, and a proxy has forwarded this request: ${WITH_TOKENS}`,
  "strange-name": `${OWN_MACHINE_ONLY}, by a name that it knows: use localhost, an IP address, or the name that it was given with --address`,
};

/** Returns `Connection: close` if the rest of the body may still follow. */
async function discardBody(incoming: IncomingMessage): Promise<HeaderValues> {
  if (!hasBody(incoming)) return {};
  return readBodyBytes(incoming, DISCARD).then(
    () => ({}),
    (error: HttpError) => error.details.headers ?? {},
  );
}
