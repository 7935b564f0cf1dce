// @ts-nocheck -- only `npm run bench` installs the packages that this file imports
/**
 * Generates load on fifty connections, with wrk if it is installed and otherwise with autocannon.
 *
 * On two cores the generator competes with the server: autocannon uses as much CPU per request as the server, and wrk a tenth of that. Both
 * sides of a ratio use the same generator, and the output names it.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

const CONNECTIONS = 50;

/** The duration of one load. */
export const SECONDS = 2;

/** Request numbers start here, so that all have seven digits. */
const FIRST = 1_000_000;

/** A request template. In request `i`, %d is replaced by `FIRST + (i * stride) % of`. */
export interface Calls {
  readonly method: "GET" | "POST";
  /** May hold %d. */
  readonly path: string;
  /** May hold %d, also twice. */
  readonly body?: string;
  readonly stride: number;
  readonly of: number;
  /** These take turns in place of a %s, which comes before the %d of the body. */
  readonly tags?: readonly string[];
}

export interface Figures {
  readonly rate: number;
  readonly p50: number;
  readonly p99: number;
}

export type Load = (url: string, calls: Calls) => Promise<Figures>;

export interface Generator {
  readonly name: string;
  readonly load: Load;
}

export function chooseGenerator(folder: string): Generator {
  const version = /^wrk \S+/.exec(spawnSync("wrk", ["-v"], { encoding: "utf8" }).stdout ?? "")?.[0];
  if (version === undefined) return { name: "autocannon (wrk is not installed: apt-get install wrk)", load: runAutocannon };
  return { name: version, load: (url, calls) => runWrk(folder, url, calls) };
}

async function runAutocannon(url: string, { method, path, body, stride, of, tags }: Calls): Promise<Figures> {
  const { default: autocannon } = await import("autocannon");
  let sent = 0;
  const headers = { "content-type": "application/json" };
  const setupRequest = (earlier: object): object => {
    const number = String(FIRST + ((sent++ * stride) % of));
    const made = { ...earlier, method, path: path.replace("%d", number), headers };
    return body === undefined ? made : { ...made, body: body.replace("%s", tags?.[sent % tags.length]).replaceAll("%d", number) };
  };
  const result = await autocannon({ url, connections: CONNECTIONS, duration: SECONDS, requests: [{ setupRequest }] });
  if (result.non2xx > 0 || result.errors > 0) throw new Error(`${url}: ${result.non2xx} rejected, ${result.errors} failed`);
  return { rate: result.requests.average, p50: result.latency.p50, p99: result.latency.p99 };
}

async function runWrk(folder: string, url: string, calls: Calls): Promise<Figures> {
  const script = join(folder, "calls.lua");
  await writeFile(script, luaOf(calls));
  const flags = ["-t1", `-c${CONNECTIONS}`, `-d${SECONDS}s`, "--latency", "-s", script, url];
  const child = spawn("wrk", flags, { stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  await once(child, "close");
  const trouble = /^\s*(Non-2xx.*|Socket errors.*)$/m.exec(output)?.[1];
  if (trouble !== undefined) throw new Error(`${url}: ${trouble}`);
  return { rate: Number(found(output, /Requests\/sec:\s+([\d.]+)/)), p50: percentile(output, 50), p99: percentile(output, 99) };
}

function luaOf({ method, path, body, stride, of, tags = [] }: Calls): string {
  const made = (text: string) => `string.format(${JSON.stringify(text)}, ${text.includes("%s") ? "tags[i % #tags + 1], " : ""}n, n)`;
  const parts = [JSON.stringify(method), path.includes("%d") ? made(path) : JSON.stringify(path), "headers"];
  if (body !== undefined) parts.push(made(body));
  return [
    "local i = 0",
    `local tags = { ${tags.map((tag) => JSON.stringify(tag)).join(", ")} }`,
    'local headers = { ["content-type"] = "application/json" }',
    "function request()",
    `  local n = ${FIRST} + (i * ${stride}) % ${of}`,
    "  i = i + 1",
    `  return wrk.format(${parts.join(", ")})`,
    "end",
  ].join("\n");
}

/** In milliseconds. */
function percentile(output: string, percent: number): number {
  const [, number, unit] = new RegExp(`^\\s+${percent}%\\s+([\\d.]+)(us|ms|s) *$`, "m").exec(output) ?? [];
  const scale = { us: 0.001, ms: 1, s: 1000 }[unit ?? ""];
  if (scale === undefined) throw new Error(`wrk did not report its ${percent}th percentile:\n${output}`);
  return Number(number) * scale;
}

function found(output: string, what: RegExp): string {
  const [, text] = what.exec(output) ?? [];
  if (text === undefined) throw new Error(`unexpected output from wrk:\n${output}`);
  return text;
}
