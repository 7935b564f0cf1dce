/**
 * Who may talk to this node, put together from its options: the cluster key, the tokens and the certificate, read at the start, and again
 * whenever their files have changed. A start with a bad file is refused; a change to a bad one is said once, and the old stays in use.
 */
import type { Socket } from "node:net";
import { createAccess, type Access } from "../api/http/access.ts";
import type { HttpServer } from "../net/listener/server.ts";
import { readClusterKeys, type ClusterKeys } from "../net/auth/cluster-key.ts";
import type { TlsIdentity, TlsPaths } from "../net/auth/tls-files.ts";
import { invalid, publicityOf } from "../net/auth/secret-file.ts";
import { readTokens, type Tokens } from "../net/auth/tokens.ts";
import { Verifier } from "../net/auth/verifier.ts";
import { whyElsewhere } from "../net/auth/own-machine.ts";
import type { Log } from "../core/ports.ts";
import type { ConnectionAccess } from "../api/redis/connection.ts";
import type { HttpTransportOptions } from "../net/transport/http.ts";
import { openCertificate } from "./certificate.ts";
import { Current } from "./reloadable.ts";
import { createRefusals } from "./observability/denials.ts";

export interface NodeAccessOptions {
  readonly clusterKeyFile?: string | undefined;
  readonly tokenFile?: string | undefined;
  readonly tls?: TlsPaths | undefined;
  readonly insecure?: boolean | undefined;
  /** The URL under which the peers know this node. */
  readonly address?: string | undefined;
}

export interface NodeAccess {
  /** For the server's start. */
  readonly tls: TlsIdentity | undefined;
  /** For what goes to peers. */
  readonly outgoing: Pick<HttpTransportOptions, "keys" | "tls">;
  /** For what comes in; undefined lets everybody in. */
  incoming(log: Log): Access | undefined;
  /** The same for clients of the Redis protocol. */
  connecting(log: Log): ConnectionAccess | undefined;
  /** What GET /status says of it. */
  about(): Readonly<Record<string, unknown>>;
  /** From now on changes are taken over. */
  follow(log: Log, server: Pick<HttpServer, "renew" | "cut">, redis: { lookAgain(): void }): void;
  /** What a person should look at. */
  attention(): readonly string[];
  /** When the certificate ends; undefined without one. */
  readonly certificateUntilMs: number | undefined;
  stop(): void;
}

/** Throws `invalid` when a file is missing, or not what it should be. */
export function openAccess({ clusterKeyFile, tokenFile, tls: tlsPaths, insecure = false, address }: NodeAccessOptions): NodeAccess {
  const keys = clusterKeyFile === undefined ? undefined : currentKeys(clusterKeyFile);
  const tokens = tokenFile === undefined ? undefined : currentTokens(tokenFile, () => keys?.value ?? []);
  const tls = tlsPaths === undefined ? undefined : openCertificate(tlsPaths);
  const clients = tokens !== undefined ? "token" : insecure ? "anybody" : "this machine";
  const ownMachine = { names: new Set(address !== undefined && URL.canParse(address) ? [new URL(address).hostname] : []) };
  const refusals = createRefusals();
  let incoming: Access | undefined;
  return {
    tls: tls?.value,
    outgoing: { keys: keys && (() => keys.value), tls: tls && (() => tls.value) },
    incoming(log) {
      if (keys === undefined && tls === undefined) return undefined;
      const verifier = keys && new Verifier(() => keys.value);
      const onRefused = (from: string, problem: string): void => refusals.add(log, from, problem);
      incoming = createAccess({ verifier, tokens: () => tokens?.value, clients, ownMachine, certificates: tls !== undefined, onRefused });
      return incoming;
    },
    connecting(log) {
      if (keys === undefined && tls === undefined) return undefined;
      const onRefused = (from: string, problem: string): void => refusals.add(log, from, problem);
      const whyNot = (socket: Socket): string | undefined => {
        const isHere = clients !== "this machine" || whyElsewhere({ socket, headers: {}, httpVersion: "1.1" }, ownMachine) === undefined;
        if (isHere) return undefined;
        onRefused(socket.remoteAddress ?? "a closed connection", ELSEWHERE);
        return `DENIED ${ELSEWHERE}`;
      };
      return { tokens: tokens && (() => tokens.value), whyNot, onRefused };
    },
    about() {
      if (keys === undefined && tls === undefined) return {};
      const certificate = tls === undefined ? {} : { certificateUntil: new Date(tls.value.untilMs).toISOString() };
      return { access: { clusterKeys: keys?.value.length ?? 0, clients, ...certificate, refused: refusals.count } };
    },
    attention: () => [keys?.problem, tokens?.problem, tls?.problem, tls?.ending()].filter((text) => text !== undefined),
    get certificateUntilMs() {
      return tls?.value.untilMs;
    },
    follow(log, server, redis) {
      for (const [path, what] of [
        [clusterKeyFile, KEY],
        [tokenFile, TOKENS],
        [tlsPaths?.key, "the certificate's key"],
      ] as const) {
        const line = path === undefined ? undefined : publicityOf(path, what);
        if (line !== undefined) log.write("warn", line);
      }
      keys?.follow(log);
      tokens?.follow(log, () => {
        // Also what has no end: whoever is out hears nothing more.
        server.cut((request) => incoming?.hasLostToken(request) === true);
        redis.lookAgain();
      });
      tls?.follow(log, (renewed) => server.renew(renewed));
    },
    stop() {
      for (const current of [keys, tokens, tls]) current?.stop();
    },
  };
}

const ELSEWHERE =
  "without tokens this node answers clients on its own machine only: start it with --token-file=FILE (concord keygen --tokens FILE makes one), and send AUTH TOKEN";

const KEY = "the cluster key file";
const TOKENS = "the token file";

function currentKeys(path: string): Current<ClusterKeys> {
  return new Current({ what: "the cluster key", paths: [path], read: () => readClusterKeys(path) });
}

/** Whoever has the cluster key is a peer, so it must be no client's token. */
function currentTokens(path: string, keys: () => ClusterKeys): Current<Tokens> {
  const read = (): Tokens => {
    const tokens = readTokens(path);
    const isShared = keys().some((key) => tokens.roleOf(key.export().toString("utf8")) !== undefined);
    if (isShared)
      throw invalid(`${TOKENS} ${path} holds the cluster key: clients would be peers; concord keygen --tokens FILE makes tokens`);
    return tokens;
  };
  return new Current({ what: TOKENS, paths: [path], read });
}
