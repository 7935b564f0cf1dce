/**
 * `concord serve`: one node, until it is told to stop or its storage fails.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LogForm } from "../../lib/runtime/log.ts";
import type { RunningNode, ServeOptions } from "../../lib/server/serve.ts";
import { linesOfAccess } from "../cli/access-lines.ts";
import { createCommand, type Terminal, type Values } from "../cli/command.ts";
import { EXIT, Failure, nodeFailure, usageFailure } from "../cli/exit.ts";
import { isLoopback } from "../../lib/net/auth/loopback.ts";
import { POLICY_NAMES } from "../../lib/core/policy/names.ts";
import {
  isWildcard,
  readBytes,
  readCount,
  readDuration,
  readHost,
  readId,
  readMerge,
  readNodeUrl,
  readPeerUrls,
  readPort,
  readSeconds,
} from "../cli/settings.ts";
import { flagsOfSeedVariables } from "../cli/seed-variables.ts";
import { listenForStop } from "../cli/signals.ts";
import { isFile, type Output } from "../cli/terminal.ts";

/** Below it each node has a folder of its own. */
export const DATA_FOLDER = "data";

/** Below it the backups that each node makes by itself. */
const BACKUPS_FOLDER = "backups";
const KEEP_DEFAULT = "7";
const KEEP_MAX = 10_000;

/** In the data folder as long as the node runs: `kill $(cat data/node1/concord-pid)` ends it, whatever its number. */
const PID_FILE = "concord-pid";

/** What one key may hold (lib/core/store/capacity.ts): a larger value would never be taken. */
const VALUE_BYTES_LIMIT = 8 * 1024 * 1024;

/** Whoever had more neighbours than that could as well ping everybody. */
const GOSSIP_MAX = 16;

const LOG_FORMS: readonly LogForm[] = ["text", "timed", "json"];

/** Those of the console as well. */
export const SERVE_ARGS = {
  port: { type: "string", valueHint: "8001", required: true, description: "The port to listen on." },
  peers: {
    type: "string",
    valueHint: "http://localhost:8002,http://localhost:8003",
    required: true,
    description: "The other nodes, with commas between them; --peers= for a node alone. They need not be up yet.",
  },
  join: {
    type: "string",
    valueHint: "http://any:8001",
    default: "",
    description:
      "A member of the cluster that this node is to join: it learns the others from there, and they learn of it. It takes the place of the list of peers.",
  },
  cluster: {
    type: "string",
    valueHint: "NAME",
    description:
      "The name of the cluster. A node with another name is refused; two clusters become one when their nodes are given the same name.",
  },
  gossip: {
    type: "string",
    valueHint: "4",
    description: "In a cluster of more than 16 nodes: how many others this one pings. Default: 5 of 17, 8 of 200.",
  },
  pingfreq: { type: "string", valueHint: "10", default: "10", description: "Seconds from one ping of the peers to the next." },
  timeout: { type: "string", valueHint: "15", default: "15", description: "Seconds without an answer after which a peer is down." },
  id: { type: "string", valueHint: "node1", description: "The node's name in logs and answers. Default: localhost and its port." },
  data: {
    type: "string",
    valueHint: "DIR",
    description: `The folder for the data, made when missing. Default: ${DATA_FOLDER}/ and the id, or the port.`,
  },
  memory: { type: "boolean", description: "Keeps the data in memory: what is written here is gone when the node stops." },
  merge: {
    type: "string",
    valueHint: "cart:=union,config:=fields",
    default: "",
    description: `How concurrent values merge, by the beginning of the key: ${POLICY_NAMES.join(", ")}. The longest beginning counts; latest where none does.`,
  },
  "max-value": {
    type: "string",
    valueHint: "1MiB",
    default: "1MiB",
    description: "The largest value that is taken, in bytes, KiB or MiB; 8MiB at most.",
  },
  scrub: {
    type: "string",
    valueHint: '"0 3 * * *"',
    description:
      "Cron text: when all that is stored is read, compared and put right, in UTC. Default: never, but for what turns out damaged.",
  },
  every: {
    type: "string",
    valueHint: "1d",
    description: "How often the node makes a backup by itself, such as 1d, 12h or 30m. Default: never.",
  },
  keep: { type: "string", valueHint: "7", description: "How many of these backups stay; older ones are deleted. Default: 7." },
  backups: {
    type: "string",
    valueHint: "DIR",
    description: `The folder for them, best on another disk. Default: ${BACKUPS_FOLDER}/ and the id, or the port.`,
  },
  host: { type: "string", valueHint: "127.0.0.1", default: "127.0.0.1", description: "The interface to listen on." },
  "peer-port": {
    type: "string",
    valueHint: "9001",
    description: "A port for peers alone, so that a firewall can part them from clients. Peers are given this one then.",
  },
  "peer-host": { type: "string", valueHint: "10.0.0.1", description: "The interface for peers alone. Default: --host." },
  "cluster-key-file": {
    type: "string",
    valueHint: "FILE",
    description: "The secret that all nodes of the cluster share, made by concord keygen. Peers sign with it; without it they are refused.",
  },
  "token-file": {
    type: "string",
    valueHint: "FILE",
    description: "What clients show, a line each: ro TOKEN or rw TOKEN. Without it, a node with a key has clients on this machine only.",
  },
  "tls-cert": {
    type: "string",
    valueHint: "node1.crt",
    description: "This node's certificate, made by concord certs: it then speaks only TLS 1.3.",
  },
  "tls-key": { type: "string", valueHint: "node1.key", description: "The certificate's private key." },
  "tls-ca": { type: "string", valueHint: "ca.crt", description: "The cluster's CA: peers show a certificate that it has signed." },
  "allow-origin": {
    type: "string",
    valueHint: "https://app.example.com",
    default: "",
    description: "Origins whose pages may use this node from a browser. Without, pages of other origins than its own are refused.",
  },
  mqtt: {
    type: "string",
    valueHint: "mqtt://localhost:1883",
    description:
      "An MQTT broker at which this node meets others, and stores that publish to kvstore/replication; embedded starts one. Then --peers may be left out.",
  },
  "mqtt-bridge": {
    type: "boolean",
    default: true,
    description:
      "Exchanges writes with other stores at kvstore/replication, without a token. On by default; --no-mqtt-bridge turns it off.",
  },
  "mqtt-ca": {
    type: "string",
    valueHint: "ca.crt",
    description: "The CA of a broker at mqtts://. Default: --tls-ca, or what the system believes.",
  },
  idle: {
    type: "string",
    valueHint: "75",
    default: "75",
    description: "Seconds that a connection without a request is kept. More than a load balancer or proxy in front keeps them.",
  },
  log: {
    type: "string",
    valueHint: "json",
    default: "auto",
    description:
      "How the log is written: text, timed (each line after its time and level) or json. auto is timed in a file, and text elsewhere.",
  },
  insecure: { type: "boolean", description: "Lets in whoever reaches the --host: clients, and without a cluster key peers as well." },
  address: {
    type: "string",
    valueHint: "URL",
    description: "The URL under which the peers reach this node. Default: http://localhost, or the host, and the port.",
  },
} as const;

export const serve = createCommand({
  name: "serve",
  summary: "one node of the store",
  details: [
    "Any node takes reads and writes, also while others are away. Nodes ping each other and compare one hash; " +
      "where it differs, the missing entries are exchanged.",
    "A flag may have one dash or two, and its value after = or a space. SIGTERM or Ctrl-C: takes no more writes, finishes what " +
      "is in flight, closes the data, exits with 0. Exit code 4: the storage failed or could not be opened; the last line says why.",
  ],
  args: SERVE_ARGS,
  conflicts: [["data", "memory"]],
  unless: { peers: ["mqtt", "join"] },
  otherVariables: flagsOfSeedVariables,
  lists: ["peers", "join", "merge", "allow-origin"],
  examples: [
    ["concord serve --port=8001 --peers=http://localhost:8002,http://localhost:8003", "one of three nodes"],
    ["concord serve --port=8001 --peers= --memory", "a node alone, for a try"],
    ["concord serve --port=8004 --join=http://localhost:8001", "one more member; the others need not be told"],
    [
      "concord serve --port=8001 --host=10.0.0.1 --peers=http://10.0.0.2:8001 --cluster-key-file=cluster.key --token-file=tokens",
      "one that other machines reach: see also concord keygen and concord certs",
    ],
    ['concord serve --port=8001 --peers=http://localhost:8002 --scrub="0 3 * * *"', "looks over its data every night at three (UTC)"],
    [
      "concord serve --port=8001 --peers= --every=1d --keep=7 --backups=/mnt/backups",
      "makes a backup every day, and keeps those of a week",
    ],
    ["concord serve --port=8001 --mqtt=mqtt://localhost:1883", "meets the others at an MQTT broker"],
    ["CONCORD_PORT=8001 CONCORD_PEERS=http://localhost:8002 concord serve --id=node1", "settings from the environment"],
  ],
  run: runNode,
});

async function runNode(values: Values<typeof SERVE_ARGS>, { exit, stdout, stderr }: Terminal): Promise<number> {
  const logOptions = { form: readLogForm(values.log, stdout), stream: stdout };
  const options = { ...readOptions(values), log: logOptions };
  const stop = listenForStop(() => {
    stderr.write("concord serve: stopped at once; what was acknowledged is safe\n");
    exit(EXIT.impatient);
  });
  // Loaded late: help and refused flags do not wait for the storage engine.
  const [{ startNode }, { createLog }] = await Promise.all([import("../../lib/server/serve.ts"), import("../../lib/runtime/log.ts")]);
  (await import("../../lib/net/listener/adapter.ts")).installLightweightGlobals();
  const node: RunningNode = await startNode(options).catch((error: unknown) => {
    throw nodeFailure(error);
  });
  const forgetPid = options.folder === undefined ? undefined : notePid(options.folder);
  const log = createLog(node.name, logOptions);
  const say = (line: string): void => log.write("info", line);
  const isParted = options.peerPort !== undefined || options.peerHostname !== undefined;
  const where = isParted ? `${node.url} for clients and ${node.address} for peers` : node.address;
  say(`listens on ${where}, ${options.folder === undefined ? "keeps its data in memory" : `keeps its data in ${options.folder}`}`);
  // Of the nodes of a local cluster, which was started to try things out, that would be the same line three times.
  const isAsUsual = process.connected && options.clusterKeyFile === undefined;
  if (!isAsUsual) for (const line of linesOfAccess(options)) say(line);
  if (process.connected) process.send?.({ listening: node.port });
  const end = await Promise.race([node.failed, stop.asked, node.left.then(() => "it has left the cluster")]);
  // Before the folder is free for another process, which then writes its own.
  forgetPid?.();
  await node.stop();
  stop.dispose();
  if (end instanceof Error) throw new Failure(EXIT.storage, `the node has stopped: ${end.message}`, { cause: end });
  say(end === undefined ? "has stopped" : `has stopped, since ${end}`);
  return EXIT.done;
}

/** Returns how to take it away. A disk that cannot take so little says so soon by itself. */
function notePid(folder: string): () => void {
  const path = join(folder, PID_FILE);
  try {
    writeFileSync(path, `${process.pid}\n`);
  } catch {
    return () => undefined;
  }
  return () => {
    try {
      rmSync(path, { force: true });
    } catch {
      // It is of no use any more, and written over at the next start.
    }
  };
}

/** How its log is written is for the command to say. */
export function readOptions(values: Omit<Values<typeof SERVE_ARGS>, "log">): ServeOptions {
  const port = readPort("port", values.port, 0);
  const { "cluster-key-file": clusterKeyFile, "token-file": tokenFile, insecure } = values;
  const isGuarded = clusterKeyFile !== undefined || insecure;
  const hostname = readHost("host", values.host, isGuarded);
  const { "peer-host": peerHost, "peer-port": peerPort } = values;
  const ofPeers = {
    peerHostname: peerHost === undefined ? undefined : readHost("peer-host", peerHost, isGuarded),
    peerPort: peerPort === undefined ? undefined : readPort("peer-port", peerPort, 0),
  };
  const tls = readTls(values);
  const id = values.id === undefined ? undefined : readId("id", values.id);
  return {
    port,
    hostname,
    ...ofPeers,
    address: readAddress(values, ofPeers.peerHostname ?? hostname, ofPeers.peerPort ?? port),
    name: id,
    peers: readPeerUrls("peers", values.peers),
    join: readPeerUrls("join", values.join),
    gossipPeers: values.gossip === undefined ? undefined : readCount("gossip", values.gossip, 1, GOSSIP_MAX),
    cluster: values.cluster === undefined ? undefined : readId("cluster", values.cluster),
    folder: values.memory ? undefined : readFolder(values.data, id, port),
    valueBytesMax: readBytes("max-value", values["max-value"], VALUE_BYTES_LIMIT),
    pingEveryMs: readSeconds("pingfreq", values.pingfreq),
    timeoutMs: readSeconds("timeout", values.timeout),
    idleMs: readSeconds("idle", values.idle),
    clusterKeyFile,
    tokenFile,
    tls,
    insecure,
    mqtt: values.mqtt === "" ? undefined : values.mqtt,
    mqttBridge: values["mqtt-bridge"],
    mqttCaFile: values["mqtt-ca"],
    merge: readMerge("merge", values.merge),
    allowOrigins: values["allow-origin"].split(",").filter((origin) => origin !== ""),
    scrub: values.scrub === "" ? undefined : values.scrub,
    backups: readBackups(values, id ?? String(port)),
  };
}

function readBackups({ every, keep, backups }: Parameters<typeof readOptions>[0], id: string): ServeOptions["backups"] {
  if (every === undefined || every === "") {
    const lonely = keep === undefined ? (backups === undefined ? undefined : "backups") : "keep";
    if (lonely !== undefined)
      throw usageFailure(`--${lonely} is of use with --every, which says how often a backup is made: add --every=1d`);
    return undefined;
  }
  if (backups === "") throw usageFailure("--backups is the name of a folder");
  const everyMs = readDuration("every", every);
  return { folder: backups ?? join(BACKUPS_FOLDER, id), everyMs, keep: readCount("keep", keep ?? KEEP_DEFAULT, 1, KEEP_MAX) };
}

/** A file has no clock of its own, as journald and docker have. */
function readLogForm(text: string, stdout: Output): LogForm {
  if (text === "auto") return isFile(stdout) ? "timed" : "text";
  const form = LOG_FORMS.find((name) => name === text);
  if (form !== undefined) return form;
  throw usageFailure(`--log is one of auto, ${LOG_FORMS.join(", ")}, not ${JSON.stringify(text)}`);
}

/** All three or none: each says to the node who it is, or whom it believes. */
function readTls({ "tls-cert": cert, "tls-key": key, "tls-ca": ca }: Parameters<typeof readOptions>[0]): ServeOptions["tls"] {
  if (cert === undefined && key === undefined && ca === undefined) return undefined;
  if (cert !== undefined && key !== undefined && ca !== undefined) return { cert, key, ca };
  throw usageFailure("--tls-cert, --tls-key and --tls-ca are given together; concord certs makes the three files");
}

function readAddress(values: Parameters<typeof readOptions>[0], host: string, port: number): string | undefined {
  if (values.address !== undefined) return readNodeUrl("address", values.address);
  if (isLoopback(host)) return undefined;
  if (isWildcard(host)) {
    throw usageFailure(`with --host=${host} the peers must be told where to find this node: add --address=http://NAME:${port}`);
  }
  const scheme = values["tls-cert"] === undefined ? "http" : "https";
  return port === 0 ? undefined : `${scheme}://${host.includes(":") ? `[${host}]` : host}:${port}`;
}

function readFolder(data: string | undefined, id: string | undefined, port: number): string {
  if (data === "") throw usageFailure("--data is the name of a folder; for none, write --memory");
  if (data !== undefined) return data;
  if (id === undefined && port === 0) throw usageFailure("with --port=0 say where the data goes: add --data=DIR, --id=NAME or --memory");
  return join(DATA_FOLDER, id ?? String(port));
}
