/**
 * Clients that read and write through all nodes concurrently, and record each operation in the ledger.
 *
 * Most writes follow a read and carry its token, possibly to another node. Some are blind writes. There are few keys, so that writes
 * conflict.
 */
import { Agent, request } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../lib/sim/prng.ts";
import type { Ledger, LedgerOutcome, Write } from "./ledger.ts";

export interface ClientsOptions {
  readonly urls: readonly string[];
  readonly ledger: Ledger;
  readonly seed: string;
  /** The prefix of every key and value. */
  readonly prefix: string;
  readonly clients?: number;
  /** The average pause between two operations of a client. */
  readonly thinkMs?: number;
  /** The fraction of writes that are deletes. */
  readonly deletes?: number;
}

export interface Clients {
  /** Resolves when every request has completed or timed out. */
  stop(): Promise<void>;
}

interface HttpResponse {
  readonly status: number;
  readonly token: string | undefined;
  readonly text: string;
}

export interface Shown {
  readonly values: readonly string[];
  readonly token: string | undefined;
}

const CLIENTS = 6;
/** Few enough for writes to conflict, but enough for some keys to be idle. */
const KEYS = 16;
/** A paused or partitioned node does not respond. */
const TIMEOUT_MS = 1_500;
/** Leaves CPU time for replication, because nodes and clients share the machine. */
const THINK_MS = 6;
const DELETES = 0.2;

const agent = new Agent({ keepAlive: true, maxSockets: 64 });

export function startClients(options: ClientsOptions): Clients {
  const state = { stopped: false };
  const { seed, clients = CLIENTS } = options;
  const all = Array.from({ length: clients }, (_, i) => work({ ...options, prng: new Prng(`${seed}/client ${i}`), name: `c${i}` }, state));
  return {
    async stop() {
      state.stopped = true;
      await Promise.all(all);
    },
  };
}

interface Client extends ClientsOptions {
  readonly prng: Prng;
  readonly name: string;
}

async function work(client: Client, state: { readonly stopped: boolean }): Promise<void> {
  const { prng, prefix, urls, thinkMs = THINK_MS } = client;
  for (let step = 0; !state.stopped; step++) {
    const node = prng.below(urls.length);
    const value = `${prefix}${client.name}-${step}`;
    const key = `${prefix}key${prng.below(KEYS)}`;
    const kind = prng.below(10);
    if (kind < 6) await readAndWrite(client, node, key, value);
    else if (kind < 8) await writeBlindly(client, node, key, value);
    else await writeNew(client, node, `${prefix}${client.name}/new${step}`, value);
    await sleep(prng.below(2 * thinkMs));
  }
}

/** Sometimes writes to another node, which may not have received the values that were read. */
async function readAndWrite({ ledger, urls, prng, deletes = DELETES }: Client, node: number, key: string, value: string): Promise<void> {
  const begun = ledger.now();
  const shown = await readKey(urls[node]!, key);
  if (shown === undefined) return;
  ledger.read(node, key, shown.values, begun);
  const at = prng.chance(0.3) ? prng.below(urls.length) : node;
  const token = shown.token;
  const isDeletion = token !== undefined && prng.chance(deletes);
  const write = ledger.begin(at, key, isDeletion ? undefined : value, shown.values);
  const condition: Record<string, string> = token === undefined ? { "if-none-match": "*" } : { "concord-token": token };
  await send(ledger, write, urls[at]!, condition);
}

async function writeBlindly({ ledger, urls, prng, deletes = DELETES }: Client, node: number, key: string, value: string): Promise<void> {
  // Separate keys, because a blind write can explain almost any missing value.
  const write = ledger.begin(node, `${key} blind`, prng.chance(deletes) ? undefined : value, "what is there");
  await send(ledger, write, urls[node]!, {});
  const begun = ledger.now();
  const shown = await readKey(urls[node]!, write.key);
  if (shown !== undefined) ledger.read(node, write.key, shown.values, begun);
}

async function writeNew({ ledger, urls }: Client, node: number, key: string, value: string): Promise<void> {
  await send(ledger, ledger.begin(node, key, value, []), urls[node]!, { "if-none-match": "*" });
}

async function send(ledger: Ledger, write: Write, url: string, headers: Record<string, string>): Promise<void> {
  const { key, value } = write;
  const method = value === undefined ? "DELETE" : "PUT";
  const body = value === undefined ? undefined : JSON.stringify(value);
  const response = await exchange(`${url}/v1/kv/${encodeURIComponent(key)}`, method, headers, body);
  ledger.end(write, outcomeOf(response));
}

/**
 * After a 503 the outcome is unknown. A 404 is definite: the node had seen everything in the token and held nothing to delete. Any other
 * delete is an ordinary write and returns 200.
 */
function outcomeOf(response: HttpResponse | NoResponse): Exclude<LedgerOutcome, "under way"> {
  if (response === "not sent") return "refused";
  if (response === "no answer" || response.status >= 500) return "unknown";
  if (response.status === 404) return "found nothing";
  return response.status === 200 ? "acknowledged" : "refused";
}

/** Returns all siblings, or undefined if the node does not respond. */
export async function readKey(url: string, key: string): Promise<Shown | undefined> {
  const response = await tryRequest(`${url}/v1/kv/${encodeURIComponent(key)}?siblings`, "GET", {});
  if (response?.status === 404) return { values: [], token: undefined };
  if (response?.status === 200) return { values: [JSON.parse(response.text) as string], token: response.token };
  if (response?.status !== 300) return undefined;
  const { siblings } = JSON.parse(response.text) as { readonly siblings: readonly { readonly value: string }[] };
  return { values: siblings.map(({ value }) => value), token: response.token };
}

/** Resolves with undefined if the response is missing or incomplete. */
export async function tryRequest(...args: Parameters<typeof exchange>): Promise<HttpResponse | undefined> {
  const response = await exchange(...args);
  return typeof response === "string" ? undefined : response;
}

/** "not sent": the connection was refused, so the request can never take effect. */
type NoResponse = "not sent" | "no answer";

function exchange(
  url: string,
  method: string,
  headers: Readonly<Record<string, string>>,
  body?: string,
  timeoutMs = TIMEOUT_MS,
): Promise<HttpResponse | NoResponse> {
  return new Promise((resolve) => {
    const typed: Record<string, string> = body === undefined ? {} : { "content-type": "application/json" };
    const sent = request(url, { method, agent, headers: { ...headers, ...typed } });
    const timer = setTimeout(() => sent.destroy(), timeoutMs);
    const end = (response: HttpResponse | NoResponse): void => {
      clearTimeout(timer);
      resolve(response);
    };
    sent.on("error", ({ code }: NodeJS.ErrnoException) => end(code === "ECONNREFUSED" ? "not sent" : "no answer"));
    sent.on("response", (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (chunk: string) => (text += chunk));
      response.on("error", () => end("no answer"));
      response.on("close", () => end("no answer"));
      response.on("end", () => {
        const token = response.headers["concord-token"];
        end(
          response.complete
            ? { status: response.statusCode ?? 0, token: typeof token === "string" ? token : undefined, text }
            : "no answer",
        );
      });
    });
    sent.end(body);
  });
}
