/**
 * Access control for a node: the cluster key, the client tokens and the certificate. The files are read at startup and reloaded when they
 * change. An invalid file fails the startup. A file that becomes invalid later is logged once, and the previous contents stay in use.
 */
import type { Socket } from "node:net";
import type { PartStatus } from "../core/interface/node-report.ts";
import { createAccess, type Access } from "../api/http/access.ts";
import type { HttpServer } from "../net/listener/server.ts";
import { readClusterKeys, type ClusterKeys } from "../net/auth/cluster-key.ts";
import type { TlsIdentity, TlsPaths } from "../net/auth/tls-files.ts";
import { invalid, permissionWarning } from "../net/auth/secret-file.ts";
import { readTokens, type Tokens } from "../net/auth/tokens.ts";
import { Verifier } from "../net/auth/verifier.ts";
import { nonLocalReason } from "../net/auth/own-machine.ts";
import type { Log } from "../core/ports.ts";
import type { ConnectionAccess } from "../api/redis/login.ts";
import type { HttpTransportOptions } from "../net/transport/http.ts";
import { openCertificate, type CertificateUser, type RenewalFault } from "./certificate.ts";
import { Reloadable } from "./reloadable.ts";
import { createDenials, type Denials } from "./observability/denials.ts";

export interface NodeAccessOptions {
  readonly clusterKeyFile?: string | undefined;
  readonly tokenFile?: string | undefined;
  readonly tls?: TlsPaths | undefined;
  readonly insecure?: boolean | undefined;
  /** The URL under which the peers know this node. */
  readonly address?: string | undefined;
  readonly reloadEveryMs?: number | undefined;
}

export interface NodeAccess {
  /** The certificate to start the server with. */
  readonly tls: TlsIdentity | undefined;
  /** Credentials for requests to peers. */
  readonly outgoing: Pick<HttpTransportOptions, "keys" | "tls">;
  /** Checks incoming HTTP requests. Undefined allows all requests. */
  incoming(log: Log): Access | undefined;
  /** Checks Redis protocol connections. Undefined allows all connections. */
  connecting(log: Log): ConnectionAccess | undefined;
  readonly refusalOf: Denials["refusalOf"];
  /** Fields for GET /status. */
  about(): Pick<PartStatus, "access">;
  /** Starts reloading the files when they change. */
  follow(log: Log, server: Pick<HttpServer, "renew" | "abortResponses">, redis: { recheckTokens(): void }, user: CertificateUser): void;
  /** Problems that need the operator's attention. */
  attention(): readonly string[];
  /** When the certificate expires. Undefined without TLS. */
  readonly certificateUntilMs: number | undefined;
  /** Why the certificate on disk is not in use. */
  readonly renewalFault: RenewalFault | undefined;
  stop(): void;
}

/** Throws `invalid` if a file is missing or malformed. */
export function openAccess(options: NodeAccessOptions): NodeAccess {
  const { clusterKeyFile, tokenFile, tls: tlsPaths, insecure = false, address, reloadEveryMs } = options;
  const keys = clusterKeyFile === undefined ? undefined : reloadableKeys(clusterKeyFile, reloadEveryMs);
  const tokens = tokenFile === undefined ? undefined : reloadableTokens(tokenFile, () => keys?.value ?? [], reloadEveryMs);
  const tls = tlsPaths === undefined ? undefined : openCertificate(tlsPaths, reloadEveryMs);
  const clients = tokens !== undefined ? "token" : insecure ? "anybody" : "this machine";
  const ownMachine = { names: new Set(address !== undefined && URL.canParse(address) ? [new URL(address).hostname] : []) };
  const denials = createDenials();
  let incoming: Access | undefined;
  return {
    tls: tls?.value,
    outgoing: { keys: keys && (() => keys.value), tls: tls && (() => tls.value) },
    incoming(log) {
      if (keys === undefined && tls === undefined) return undefined;
      const verifier = keys && new Verifier(() => keys.value);
      const onDenied = (from: string, problem: string, sender?: string): void => denials.add(log, from, problem, sender);
      incoming = createAccess({
        verifier,
        tokens: () => tokens?.value,
        clients,
        ownMachine,
        certificates: tls !== undefined,
        onDenied,
      });
      return incoming;
    },
    connecting(log) {
      if (keys === undefined && tls === undefined) return undefined;
      const onDenied = (from: string, problem: string): void => denials.add(log, from, problem);
      const denialFor = (socket: Socket): string | undefined => {
        const isAllowed =
          clients !== "this machine" || nonLocalReason({ socket, headers: {}, httpVersion: "1.1" }, ownMachine) === undefined;
        if (isAllowed) return undefined;
        onDenied(socket.remoteAddress ?? "a closed connection", LOCAL_CLIENTS_ONLY);
        return `DENIED ${LOCAL_CLIENTS_ONLY}`;
      };
      return { tokens: tokens && (() => tokens.value), denialFor, onDenied };
    },
    refusalOf: (id) => denials.refusalOf(id),
    about() {
      if (keys === undefined && tls === undefined) return {};
      const certificate = tls === undefined ? {} : { certificateUntil: new Date(tls.value.untilMs).toISOString() };
      return { access: { clusterKeys: keys?.value.length ?? 0, clients, ...certificate, refused: denials.count } };
    },
    attention: () => [keys?.problem, tokens?.problem, tls?.problem, ...(tls?.warnings() ?? [])].filter((text) => text !== undefined),
    get certificateUntilMs() {
      return tls?.value.untilMs;
    },
    get renewalFault() {
      return tls?.fault;
    },
    follow(log, server, redis, user) {
      for (const [path, what] of [
        [clusterKeyFile, KEY],
        [tokenFile, TOKENS],
        [tlsPaths?.key, "the certificate's key"],
      ] as const) {
        const line = path === undefined ? undefined : permissionWarning(path, what);
        if (line !== undefined) log.write("warn", line);
      }
      keys?.follow(log);
      tokens?.follow(log, () => {
        // Also close the open streams and connections of clients whose token was revoked.
        server.abortResponses((request) => incoming?.isTokenRevoked(request) === true);
        redis.recheckTokens();
      });
      tls?.follow(log, user, (renewed) => server.renew(renewed));
    },
    stop() {
      for (const current of [keys, tokens, tls]) current?.stop();
    },
  };
}

const LOCAL_CLIENTS_ONLY =
  "without tokens, this node only serves clients on its own machine: start it with --token-file=FILE (create the file with concord keygen --tokens FILE) and send AUTH TOKEN";

const KEY = "the cluster key file";
const TOKENS = "the token file";

function reloadableKeys(path: string, everyMs?: number): Reloadable<ClusterKeys> {
  return new Reloadable({ what: "the cluster key", paths: [path], read: () => readClusterKeys(path), everyMs });
}

/** The cluster key grants peer rights, so it must not also be used as a client token. */
function reloadableTokens(path: string, keys: () => ClusterKeys, everyMs?: number): Reloadable<Tokens> {
  const read = (): Tokens => {
    const tokens = readTokens(path);
    const isShared = keys().some((key) => tokens.roleOf(key.export().toString("utf8")) !== undefined);
    if (isShared)
      throw invalid(
        `${TOKENS} ${path} contains the cluster key, which would give clients the rights of peers: create tokens with concord keygen --tokens FILE`,
      );
    return tokens;
  };
  return new Reloadable({ what: TOKENS, paths: [path], read, everyMs });
}
