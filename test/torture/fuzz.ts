/**
 * Sends bad input to the HTTP port of a real node. No input may crash the process or cause a server error, and a rejected request must not
 * change the store's hash.
 */
import { connect } from "node:net";
import { scriptOf } from "../support/launch.ts";
import { PATIENCE_MS } from "../support/patience.ts";
import { freePorts } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { withTeardown, type Teardown } from "../support/teardown.ts";
import { tryRequest } from "./clients.ts";
import { fuzzInput } from "./fuzz-inputs.ts";
import { playSeeds, type Seeds } from "./seeds.ts";

export interface FuzzFigures {
  inputs: number;
  /** Rejected inputs that left the hash unchanged. */
  unchanged: number;
  /** Response counts by status class. */
  readonly responses: Record<string, number>;
  /** Inputs that got no response. */
  silent: number;
  broken: string[];
}

const PROGRAM = scriptOf("test/torture/fuzz-child.ts");
/** Each lane has its own node, so that any change of the store is caused by the lane's last input. */
const LANES = 2;
/** An incomplete request gets its response, if any, after the client half-closes the socket. */
const TIMEOUT_MS = 400;
/** A legitimate response to any request: the node is overloaded, has too few copies, or is behind. */
const UNAVAILABLE = "503";

export async function run(seeds: Seeds): Promise<FuzzFigures> {
  const { from, log } = seeds;
  const figures: FuzzFigures = { inputs: 0, unchanged: 0, responses: {}, silent: 0, broken: [] };
  await withTeardown(async (t) => {
    const lanes = await Promise.all((await freePorts(LANES)).map((port) => openLane(t, port)));
    figures.broken = await playSeeds(seeds, (seed, at) => play(lanes[at]!, seed, figures), { lanes: LANES });
    const errorLines = lanes
      .flatMap(({ node }) => node.lines)
      .filter((line) => /unexpected error in a request|failed unexpectedly|has stopped/.test(line));
    for (const line of errorLines) log(line);
    figures.broken.push(...errorLines);
  });
  const responses = Object.entries(figures.responses).map(([kind, times]) => `${times} × ${kind}`);
  log(
    `${figures.inputs} inputs from seed ${from}: responses ${responses.join(", ")}; ${figures.silent} closed without a response; ` +
      `${figures.unchanged} rejected inputs left the store unchanged; ${figures.broken.length} violations`,
  );
  return figures;
}

/** A node, and its hash after the last input. */
interface Lane {
  readonly node: NodeProcess;
  hash: string | undefined;
}

async function openLane(t: Teardown, port: number): Promise<Lane> {
  const node = await new NodeProcess(t, port, { name: "node", program: PROGRAM }).start();
  for (const key of ["k0", "k1", "k2"]) await node.client.put(key, `value of ${key}`);
  return { node, hash: await hashOf(node) };
}

/** A seed reproduces the input, but not the contents of the store at that time. */
async function play(lane: Lane, seed: number, figures: FuzzFigures): Promise<string[]> {
  const { node, hash: before } = lane;
  const { bytes, isSingle, what } = await fuzzInput(seed);
  const statuses = await exchange(node.port, bytes);
  lane.hash = await hashOf(node);
  tally(statuses, figures);
  const problems: string[] = [];
  const fault = statuses.find((status) => status.startsWith("5") && status !== UNAVAILABLE);
  if (fault !== undefined) problems.push(`responded with ${fault}`);
  if (lane.hash === undefined) problems.push(`the node no longer responds: ${node.lines.slice(-5).join(" / ")}`);
  // With pipelined requests, some may have been applied without a response. After a 503 the outcome is unknown.
  if (isSingle && statuses.length > 0 && statuses.every((status) => status.startsWith("4"))) {
    if (lane.hash === before) figures.unchanged++;
    else problems.push(`rejected with ${statuses.join(", ")}, but the store has changed`);
  }
  return problems.map((problem) => `${what}: ${problem}: ${JSON.stringify(bytes.toString("latin1").slice(0, 300))}`);
}

function tally(statuses: readonly string[], figures: FuzzFigures): void {
  figures.inputs++;
  if (statuses.length === 0) figures.silent++;
  for (const status of statuses) {
    const kind = status === UNAVAILABLE ? status : `${status[0]}xx`;
    figures.responses[kind] = (figures.responses[kind] ?? 0) + 1;
  }
}

/** Sends the bytes and resolves with the status codes of the responses. */
function exchange(port: number, bytes: Buffer): Promise<string[]> {
  return new Promise((resolve) => {
    let text = "";
    const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true }, () => socket.end(bytes));
    const timer = setTimeout(() => socket.destroy(), TIMEOUT_MS);
    socket.on("data", (data: Buffer) => (text += data.toString("latin1")));
    socket.on("end", () => socket.destroy());
    socket.on("error", () => undefined);
    socket.on("close", () => {
      clearTimeout(timer);
      resolve(Array.from(text.matchAll(/HTTP\/1\.1 (\d{3}) [A-Z]/g), ([, status = ""]) => status).filter((status) => status !== "100"));
    });
  });
}

/** Writes are applied in order. Rewriting a constant value therefore waits for any write that is pending after its client disconnected. */
async function hashOf(node: NodeProcess): Promise<string | undefined> {
  await tryRequest(`${node.url}/v1/kv/barrier`, "PUT", {}, "0", PATIENCE_MS);
  const response = await tryRequest(`${node.url}/store/hash`, "GET", {}, undefined, PATIENCE_MS);
  return response?.status === 200 ? (JSON.parse(response.text) as { readonly hash: string }).hash : undefined;
}
