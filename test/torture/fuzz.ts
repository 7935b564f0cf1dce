/**
 * Sends bad input to the HTTP port of a real node. No input may crash the process or cause a server error, and a rejected request must not
 * change the store's hash.
 */
import { connect } from "node:net";
import { scriptOf } from "../support/launch.ts";
import { PATIENCE_MS } from "../support/patience.ts";
import { freePorts } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { withTeardown } from "../support/teardown.ts";
import { tryRequest } from "./clients.ts";
import { fuzzInput } from "./fuzz-inputs.ts";
import { progressOf } from "./progress.ts";

export interface FuzzFigures {
  kept: boolean;
  inputs: number;
  /** Rejected inputs that left the hash unchanged. */
  unchanged: number;
  /** Response counts by status class. */
  readonly responses: Record<string, number>;
  /** Inputs that got no response. */
  silent: number;
  readonly broken: string[];
}

const PROGRAM = scriptOf("test/torture/fuzz-child.ts");
/** Each lane has its own node, so that any change of the store is caused by the lane's last input. */
const LANES = 2;
/** An incomplete request gets its response, if any, after the client half-closes the socket. */
const TIMEOUT_MS = 400;
/** A legitimate response to any request: the node is overloaded, has too few copies, or is behind. */
const UNAVAILABLE = "503";

export async function run(from: number, count: number, log: (line: string) => void): Promise<FuzzFigures> {
  const figures: FuzzFigures = { kept: true, inputs: 0, unchanged: 0, responses: {}, silent: 0, broken: [] };
  let next = from;
  const progress = progressOf(count, log);
  const nextSeed = (): number | undefined => {
    progress(figures.inputs);
    return next < from + count && figures.broken.length === 0 ? next++ : undefined;
  };
  await withTeardown(async (t) => {
    const ports = await freePorts(LANES);
    await Promise.all(
      ports.map(async (port) => playLane(await new NodeProcess(t, port, { name: "node", program: PROGRAM }).start(), nextSeed, figures)),
    );
  });
  figures.kept = figures.broken.length === 0;
  for (const line of figures.broken) log(line);
  const responses = Object.entries(figures.responses).map(([kind, times]) => `${times} × ${kind}`);
  log(
    `${figures.inputs} inputs from seed ${from}: responses ${responses.join(", ")}; ${figures.silent} closed without a response; ` +
      `${figures.unchanged} rejected inputs left the store unchanged; ${figures.broken.length} violations`,
  );
  return figures;
}

/** A seed reproduces the input, but not the contents of the store at that time. */
async function playLane(node: NodeProcess, nextSeed: () => number | undefined, figures: FuzzFigures): Promise<void> {
  for (const key of ["k0", "k1", "k2"]) await node.client.put(key, `value of ${key}`);
  let hash = await hashOf(node);
  for (let seed = nextSeed(); seed !== undefined; seed = nextSeed()) {
    const { bytes, isSingle, what } = fuzzInput(seed);
    const statuses = await exchange(node.port, bytes);
    const now = await hashOf(node);
    tally(statuses, figures);
    const violation = (description: string): void =>
      void figures.broken.push(`seed ${seed}, ${what}: ${description}: ${JSON.stringify(bytes.toString("latin1").slice(0, 300))}`);
    const fault = statuses.find((status) => status.startsWith("5") && status !== UNAVAILABLE);
    if (fault !== undefined) violation(`responded with ${fault}`);
    if (now === undefined) violation(`the node no longer responds: ${node.lines.slice(-5).join(" / ")}`);
    // With pipelined requests, some may have been applied without a response. After a 503 the outcome is unknown.
    if (isSingle && statuses.length > 0 && statuses.every((status) => status.startsWith("4"))) {
      if (now === hash) figures.unchanged++;
      else violation(`rejected with ${statuses.join(", ")}, but the store has changed`);
    }
    hash = now;
  }
  const errorLines = node.lines.filter((line) => /unexpected error in a request|failed unexpectedly|has stopped/.test(line));
  figures.broken.push(...errorLines.slice(0, 5));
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
