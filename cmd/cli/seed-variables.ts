/**
 * Maps NODE_ID, HOST, PORT, SEED_NODE_ADDR and related variables to flags, so that compose files written for ring-based stores can start a
 * Concord node. Flags and CONCORD_ variables take precedence.
 */
import { dirname, join } from "node:path";
import type { Environment } from "./environment.ts";
import { partitionsForVirtualNodes } from "./ring-settings.ts";

type Flags = Readonly<Record<string, string | undefined>>;

/** Returns values by flag name. Requires both NODE_ID and PORT, because many hosts set PORT for other purposes. */
export function flagsFromSeedVariables(env: Environment): Flags {
  // Compose passes an unset variable as an empty string.
  const set: Environment = Object.fromEntries(Object.entries(env).filter(([, text]) => text !== ""));
  const { NODE_ID: id, PORT: port, HOST: host, SEED_NODE_ADDR: seed, TLS_CERT_PATH: cert, TLS_KEY_PATH: key, TLS_CA_PATH: ca } = set;
  if (id === undefined || port === undefined) return {};
  const hasTls = cert !== undefined && key !== undefined;
  return {
    id,
    port,
    host: host === "localhost" ? "127.0.0.1" : host,
    // The first node has no seed.
    ...(seed === undefined ? { peers: "" } : { join: seed.includes("://") ? seed : `${hasTls ? "https" : "http"}://${seed}` }),
    // `concord certs` writes all three files to one folder.
    ...(hasTls && { "tls-cert": cert, "tls-key": key, "tls-ca": ca ?? join(dirname(cert), "ca.crt") }),
    pingfreq: secondsOf(set["HEARTBEAT_INTERVAL"]),
    timeout: secondsOf(set["MESSAGE_TIMEOUT"]),
    gossip: set["GOSSIP_PEER_COUNT"],
    // Partitioning cannot be undone, so this variable alone does not switch it on.
    partitions: set["CONCORD_COPIES"] && set["V_NODE_COUNT"] && partitionsForVirtualNodes(set["V_NODE_COUNT"]),
  };
}

/** Converts durations such as 5s or 1m. Other text is passed through, and the flag's own validation rejects it. */
function secondsOf(text: string | undefined): string | undefined {
  const [, number, unit] = /^([0-9]+)(s|m)?$/.exec(text ?? "") ?? [];
  return number === undefined ? text : String(Number(number) * (unit === "m" ? 60 : 1));
}
