/**
 * The environment of nodes that are started with NODE_ID, HOST, PORT and SEED_NODE_ADDR, as a compose file for a store on a ring has it: it starts a
 * node here as well. Flags, and variables that begin with CONCORD_, win.
 */
import { dirname, join } from "node:path";
import type { Environment } from "./environment.ts";

type Flags = Readonly<Record<string, string | undefined>>;

/** By the flag. Nothing unless NODE_ID and PORT are there: PORT alone means something else on many machines. */
export function flagsOfSeedVariables(env: Environment): Flags {
  // A compose file hands on a variable that nobody has set as an empty one.
  const set: Environment = Object.fromEntries(Object.entries(env).filter(([, text]) => text !== ""));
  const { NODE_ID: id, PORT: port, HOST: host, SEED_NODE_ADDR: seed, TLS_CERT_PATH: cert, TLS_KEY_PATH: key, TLS_CA_PATH: ca } = set;
  if (id === undefined || port === undefined) return {};
  const hasTls = cert !== undefined && key !== undefined;
  return {
    id,
    port,
    host: host === "localhost" ? "127.0.0.1" : host,
    // The first node has none.
    ...(seed === undefined ? { peers: "" } : { join: seed.includes("://") ? seed : `${hasTls ? "https" : "http"}://${seed}` }),
    // concord certs writes the three files side by side.
    ...(hasTls && { "tls-cert": cert, "tls-key": key, "tls-ca": ca ?? join(dirname(cert), "ca.crt") }),
    pingfreq: secondsOf(set["HEARTBEAT_INTERVAL"]),
    timeout: secondsOf(set["MESSAGE_TIMEOUT"]),
    gossip: set["GOSSIP_PEER_COUNT"],
  };
}

/** 5s, 1m: a number and a unit. What is none is left for the flag to refuse. */
function secondsOf(text: string | undefined): string | undefined {
  const [, number, unit] = /^([0-9]+)(s|m)?$/.exec(text ?? "") ?? [];
  return number === undefined ? text : String(Number(number) * (unit === "m" ? 60 : 1));
}
