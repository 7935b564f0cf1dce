/**
 * Decides whether a request comes from this machine: over loopback, or from one of the machine's own addresses. The operating system drops
 * external packets that claim such a source address.
 *
 * A local reverse proxy forwards remote requests from a local address, so a request that shows signs of forwarding does not count as local.
 */
import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { isLoopback } from "./loopback.ts";

/** Why a request does not count as local. */
export type NonLocalReason = "elsewhere" | "forwarded" | "strange-name";

export interface OwnMachineOptions {
  /** Host names of this machine, in addition to localhost. */
  readonly names: ReadonlySet<string>;
  readonly addresses?: (() => ReadonlySet<string>) | undefined;
}

export function isFromLoopback({ socket }: Pick<IncomingMessage, "socket">): boolean {
  return isLoopback(addressOf(socket.remoteAddress));
}

/** Undefined for a local request. */
export function nonLocalReason(
  incoming: Pick<IncomingMessage, "socket" | "headers" | "httpVersion">,
  { names, addresses = ownAddresses }: OwnMachineOptions,
): NonLocalReason | undefined {
  const isLocal = isFromLoopback(incoming);
  if (!isLocal && !addresses().has(addressOf(incoming.socket.remoteAddress))) return "elsewhere";
  if (isForwarded(incoming)) return "forwarded";
  if (isLocal) return undefined;
  // Check the Host header against DNS rebinding by a page in a local browser.
  const { host } = incoming.headers;
  return host === undefined || isOwnHost(host, new Set([...names, hostname().toLowerCase()])) ? undefined : "strange-name";
}

/** `host` is the value of the Host header, with or without a port. */
export function isOwnHost(host: string, names: ReadonlySet<string>): boolean {
  const name = host.replace(/:\d*$/, "").toLowerCase();
  return name === "localhost" || names.has(name) || /^[\w.-]+\.localhost$/.test(name) || isIP(name.replace(/^\[(.*)\]$/, "$1")) !== 0;
}

/** Detects a proxy by its headers, or by HTTP/1.0, which nginx uses for upstream requests by default. */
function isForwarded({ headers, httpVersion }: Pick<IncomingMessage, "headers" | "httpVersion">): boolean {
  return httpVersion === "1.0" || Object.keys(headers).some((name) => /^(forwarded|via|x-forwarded(-.*)?|x-real-ip)$/.test(name));
}

/** Strips the IPv4-mapped prefix and the zone of a link-local address. */
function addressOf(remoteAddress = ""): string {
  return remoteAddress.replace(/^::ffff:/, "").replace(/%.*$/, "");
}

/** The addresses are cached, because listing them takes about 50 µs and unauthenticated clients can trigger it. */
const CACHE_MS = 2_000;

let cached: ReadonlySet<string> = new Set();
let cachedUntilMs = -Infinity;

function ownAddresses(): ReadonlySet<string> {
  const nowMs = performance.now();
  if (nowMs < cachedUntilMs) return cached;
  cachedUntilMs = nowMs + CACHE_MS;
  cached = new Set(Object.values(networkInterfaces()).flatMap((some = []) => some.map(({ address }) => address)));
  return cached;
}
