/**
 * Maps NODE_ID, HOST, PORT, SEED_NODE_ADDR and related variables to flags, so that compose files written for ring-based stores can start a
 * Concord node. Flags and CONCORD_ variables take precedence. A variable that is set but has no effect gets a line in the log.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { OtherValue, Sources } from "./command.ts";
import { readVariable, type Environment } from "./environment.ts";
import { usageFailure } from "./exit.ts";
import { partitionsForVirtualNodes } from "./ring-settings.ts";
import { parseDuration } from "../../lib/core/durations.ts";

const PORT_WITH_NODE_ID = "8080";

/** The flag that each variable sets. */
const FLAGS = {
  NODE_ID: "id",
  PORT: "port",
  HOST: "host",
  SEED_NODE_ADDR: "join",
  TLS_CERT_PATH: "tls-cert",
  TLS_KEY_PATH: "tls-key",
  TLS_CA_PATH: "tls-ca",
  HEARTBEAT_INTERVAL: "pingfreq",
  MESSAGE_TIMEOUT: "timeout",
  GOSSIP_PEER_COUNT: "gossip",
  V_NODE_COUNT: "partitions",
} as const;

const RAFT_NAMES = ["RAFT_BIND_ADDR", "RAFT_JOIN_ADDR", "RAFT_DIR"];
const NAMES = [...Object.keys(FLAGS), "SEED_NODE_ID", "CLEANUP_INTERVAL", ...RAFT_NAMES];
const IN_EITHER_CASE = /_(?:INTERVAL|TIMEOUT|COUNT)$/;
/** Shells and hosting platforms set these for other purposes. */
const COMMON = ["HOST", "PORT"];

export function isSeedVariable(name: string): boolean {
  return NAMES.includes(name);
}

/** Returns values by flag name. `isGiven` reports the flags that the command line or a CONCORD_ variable sets. */
export function flagsFromSeedVariables(env: Environment, isGiven: (flag: string) => boolean): Record<string, OtherValue> {
  const read = (name: string): OtherValue | undefined => readSetting(env, name);
  // Next to --port, NODE_ID alone would move the default data folder of an existing node.
  if (read("NODE_ID") === undefined || (read("PORT") === undefined && isGiven("port"))) return {};
  const tls = tlsFlags(env, isGiven);
  const scheme = tls["tls-cert"] === undefined ? "http" : "https";
  const convert = (name: string, to: (text: string) => string): OtherValue | undefined => {
    const found = read(name);
    return found && { ...found, value: to(found.value) };
  };
  const flags = {
    id: read("NODE_ID"),
    port: read("PORT") ?? { variable: "PORT", value: PORT_WITH_NODE_ID },
    host: convert("HOST", (host) => (host === "localhost" ? "127.0.0.1" : host)),
    join: convert("SEED_NODE_ADDR", (seed) => (seed.includes("://") ? seed : `${scheme}://${seed}`)),
    // The first node has no seed.
    peers: read("SEED_NODE_ADDR") === undefined ? { variable: "SEED_NODE_ADDR", value: "" } : undefined,
    ...tls,
    pingfreq: convert("HEARTBEAT_INTERVAL", wholeSeconds),
    timeout: convert("MESSAGE_TIMEOUT", wholeSeconds),
    gossip: read("GOSSIP_PEER_COUNT"),
    // Partitioning cannot be undone, so this variable alone does not switch it on.
    partitions: isGiven("copies") ? convert("V_NODE_COUNT", partitionsForVirtualNodes) : undefined,
  };
  return Object.fromEntries(Object.entries(flags).filter((entry): entry is [string, OtherValue] => entry[1] !== undefined));
}

/** Whether the variables configure this node. */
export function usesSeedVariables(env: Environment, sources: Sources): boolean {
  return readSetting(env, "NODE_ID") !== undefined && (readSetting(env, "PORT") !== undefined || sources.get("port") === "PORT");
}

/** Whether the variables ask for agreement (raft-variables.ts). */
export function usesRaftVariables(env: Environment, sources: Sources): boolean {
  return usesSeedVariables(env, sources) && RAFT_NAMES.some((name) => readSetting(env, name) !== undefined);
}

/** One line for each variable that is set but not used as written. */
export function unusedVariableLines(env: Environment, sources: Sources): string[] {
  const set = NAMES.flatMap((name) => readSetting(env, name) ?? []);
  if (!usesSeedVariables(env, sources)) {
    const names = set.map(({ variable }) => variable).filter((name) => !COMMON.includes(name));
    const cause = names.includes("NODE_ID") ? `${sources.get("port")} is used instead of PORT` : "NODE_ID is not set";
    return names.length === 0 ? [] : [`${names.join(", ")} ${names.length === 1 ? "is" : "are"} ignored, because ${cause}`];
  }
  return set.flatMap(({ variable, value }) => {
    const flag = (FLAGS as Readonly<Record<string, string>>)[variable.toUpperCase()];
    const source = flag === undefined ? undefined : sources.get(flag);
    const seconds = flag === "pingfreq" || flag === "timeout" ? secondsIn(value) : undefined;
    if (source === variable)
      return seconds === undefined || Number.isInteger(seconds) ? [] : [`${variable}=${value} is rounded up to ${Math.ceil(seconds)}s`];
    const cause = source === undefined ? UNUSED_BECAUSE[variable.toUpperCase()] : `${source} takes precedence`;
    return cause === undefined ? [] : [`${variable} is ignored, because ${cause}`];
  });
}

const INCOMPLETE_TLS = "TLS needs both TLS_CERT_PATH and TLS_KEY_PATH; concord certs creates the files";

const UNUSED_BECAUSE: Readonly<Record<string, string>> = {
  SEED_NODE_ID: "a node joins whichever member answers at SEED_NODE_ADDR, and learns its name from it",
  CLEANUP_INTERVAL: "keys expire on time and are removed continuously",
  V_NODE_COUNT: "every node holds all keys; set CONCORD_COPIES=3 to divide the keys among the nodes",
  TLS_CERT_PATH: INCOMPLETE_TLS,
  TLS_KEY_PATH: INCOMPLETE_TLS,
  TLS_CA_PATH: INCOMPLETE_TLS,
};

/** Compose passes an unset variable as an empty string. */
function readSetting(env: Environment, name: string): OtherValue | undefined {
  const spellings = IN_EITHER_CASE.test(name) ? [name, name.toLowerCase()] : [name];
  return spellings.map((variable) => ({ variable, value: readVariable(env, variable) ?? "" })).find(({ value }) => value !== "");
}

function tlsFlags(env: Environment, isGiven: (flag: string) => boolean): Record<string, OtherValue> {
  const [cert, key, ca] = ["TLS_CERT_PATH", "TLS_KEY_PATH", "TLS_CA_PATH"].map((name) => readSetting(env, name));
  if (cert === undefined || key === undefined) return {};
  // `concord certs` writes all three files to one folder.
  const beside = join(dirname(cert.value), "ca.crt");
  if (ca === undefined && !isGiven("tls-ca") && !existsSync(beside)) {
    throw usageFailure(
      `TLS_CERT_PATH needs the certificate of the CA that signed it, and ${beside} does not exist: ` +
        "set TLS_CA_PATH, or create all three files with concord certs",
    );
  }
  return { "tls-cert": cert, "tls-key": key, "tls-ca": ca ?? { variable: "TLS_CA_PATH", value: beside } };
}

/** Reads a duration as Go writes it: 5s, 500ms, 1m30s. */
function secondsIn(text: string): number | undefined {
  const ms = parseDuration(text);
  return ms && ms / 1_000;
}

/** Other text is passed through, and the flag's own validation accepts or rejects it. */
function wholeSeconds(text: string): string {
  const seconds = secondsIn(text);
  return seconds === undefined ? text : String(Math.ceil(seconds));
}
