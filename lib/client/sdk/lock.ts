/**
 * Locks. The client counts a lock as held until one TTL after it SENT the last request that succeeded. The cluster starts that TTL later, so
 * the client always gives the lock up first.
 */
import { ClientError } from "./error.ts";
import { parseJsonReply } from "./node-request.ts";
import type { Nodes } from "./nodes.ts";
import { pause } from "./signals.ts";
import type { Lock, LockOptions } from "./types.ts";
import { encodeKey } from "./value.ts";
import { isGatewayStatus } from "../../net/auth/proxy-reason.ts";

/** Longer than an election or the restart of a node. */
const OUTAGE_MS_MAX = 10_000;
const PERMANENT = /^(invalid|no-token|not-allowed|no-such-route|too-large|url-too-long|not-a-node)$/;

export function createLock(nodes: Nodes): (name: string, options?: LockOptions) => Promise<Lock> {
  let at = 0;
  return async (name, { ttlMs = 10_000, waitMs = Infinity, signal = new AbortController().signal, onWait } = {}) => {
    if (!(ttlMs >= 100 && ttlMs <= 1e9)) throw new ClientError("invalid", `ttlMs must be from 100 to 1,000,000,000, got ${ttlMs}`);
    const path = `/v1/locks/${encodeKey(name)}?holder=${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
    const send: Send = async (method, more, stop) => {
      const sentMs = performance.now();
      const request = {
        method,
        path: path + (method === "PUT" ? `&ttl=${Math.ceil(ttlMs) / 1000}${more}` : ""),
        signal: stop,
        accepted: [200],
      };
      // A silent node must leave time to try the others.
      const node = nodes.at(nodes.addresses[at % nodes.addresses.length]!, Math.min(5_000, Math.max(500, ttlMs / 4)));
      try {
        return { ...(parseJsonReply(await node.request({ kind: "repeatable write", request })) as { fence: number }), sentMs };
      } catch (error) {
        if (!(error instanceof ClientError) || (PERMANENT.test(error.code) && !isGatewayStatus(error.status))) throw error;
        if (error.code !== "condition-failed") at++;
        return error;
      }
    };
    const startMs = performance.now();
    let answeredMs = startMs;
    let mayHold = false;
    try {
      for (let attempts = 1, unreached = 0; ; attempts++) {
        mayHold = true;
        const result = await send("PUT", "", signal);
        const nowMs = performance.now();
        // After a late answer the lock may have expired and gone to another client. Asking again finds out.
        if ("fence" in result && nowMs - result.sentMs < ttlMs / 2) return hold(name, ttlMs, send, result, nodes.addresses.length);
        const why = "fence" in result ? new ClientError("timeout", "the lock was granted too late to be used; raise ttlMs") : result;
        const isTaken = why.code === "condition-failed";
        if (isTaken) {
          answeredMs = nowMs;
          mayHold = false;
        }
        if (why.code === "unreachable" && ++unreached === attempts && attempts >= nodes.addresses.length) throw why;
        if (nowMs - answeredMs > OUTAGE_MS_MAX || (nowMs - startMs >= waitMs && (isTaken || attempts > nodes.addresses.length))) throw why;
        onWait?.(why);
        await pause(Math.min(20 * attempts, 250) * (0.5 + Math.random()), signal);
      }
    } catch (error) {
      if (mayHold) await send("DELETE", "").catch(() => undefined);
      throw error;
    }
  };
}

type Granted = { readonly fence: number; readonly sentMs: number };

/** Resolves with the error if another attempt may succeed. */
type Send = (method: "PUT" | "DELETE", more: string, stop?: AbortSignal) => Promise<Granted | ClientError>;

function hold(name: string, ttlMs: number, send: Send, { fence, sentMs }: Granted, nodeCount: number): Lock {
  const lost = new AbortController();
  const ended = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let untilMs = 0;
  let why = "it was not renewed in time";
  const end = (): void => {
    clearTimeout(timer);
    ended.abort();
  };
  const lose = (): void => {
    if (!ended.signal.aborted) lost.abort(new ClientError("lock-lost", `the lock ${name} is lost: ${why}`));
    end();
  };
  const extend = (fromMs: number): void => {
    // The margin allows for clocks that run at different speeds.
    untilMs = fromMs + ttlMs * 0.98;
    clearTimeout(timer);
    timer = setTimeout(lose, untilMs - performance.now());
  };
  const check = (): void => {
    if (performance.now() >= untilMs) lose();
  };
  const renew = async (): Promise<void> => {
    for (let waitMs = ttlMs / 4; ;) {
      await pause(waitMs, ended.signal);
      check();
      const result = await send("PUT", `&fence=${fence}`, ended.signal);
      ended.signal.throwIfAborted();
      waitMs = "fence" in result ? ttlMs / 4 : 50;
      if ("fence" in result) extend(result.sentMs);
      else if (result.code === "condition-failed") throw result;
      why = "fence" in result ? "it was not renewed in time" : result.message;
    }
  };
  extend(sentMs);
  renew().catch((error: Error) => {
    why = error.message;
    lose();
  });
  return {
    fence,
    // Timers do not run while the program is busy or paused.
    get signal() {
      check();
      return lost.signal;
    },
    async release() {
      check();
      end();
      for (let tries = 0; tries <= nodeCount; tries++)
        if (!((await send("DELETE", "").catch(() => undefined)) instanceof ClientError)) break;
      return !lost.signal.aborted;
    },
  };
}
