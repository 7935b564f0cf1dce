/**
 * Who is on this machine: whoever comes by loopback, and whoever comes from one of the machine's own addresses, since the system takes no
 * packet from outside that says it is from there.
 *
 * A proxy on this machine hands on what others ask. What shows that it was handed on is not believed to be from here for the address that it
 * comes from.
 */
import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { isLoopback } from "./loopback.ts";

/** Why a request is not taken for one of this machine. */
export type Elsewhere = "elsewhere" | "forwarded" | "strange-name";

export interface OwnMachineOptions {
  /** Host names that are known to lead here, beside localhost. */
  readonly names: ReadonlySet<string>;
  readonly addresses?: (() => ReadonlySet<string>) | undefined;
}

export function isFromLoopback({ socket }: Pick<IncomingMessage, "socket">): boolean {
  return isLoopback(addressOf(socket.remoteAddress));
}

/** Undefined for a request of this machine. */
export function whyElsewhere(
  incoming: Pick<IncomingMessage, "socket" | "headers" | "httpVersion">,
  { names, addresses = ownAddresses }: OwnMachineOptions,
): Elsewhere | undefined {
  const isLocal = isFromLoopback(incoming);
  if (!isLocal && !addresses().has(addressOf(incoming.socket.remoteAddress))) return "elsewhere";
  if (isForwarded(incoming)) return "forwarded";
  if (isLocal) return undefined;
  // A page in a browser of this machine may have made its own name lead here.
  const { host } = incoming.headers;
  return host === undefined || leadsHere(host, new Set([...names, hostname().toLowerCase()])) ? undefined : "strange-name";
}

/** `host` as the header says it, with a port or without. */
export function leadsHere(host: string, names: ReadonlySet<string>): boolean {
  const name = host.replace(/:\d*$/, "").toLowerCase();
  return name === "localhost" || names.has(name) || /^[\w.-]+\.localhost$/.test(name) || isIP(name.replace(/^\[(.*)\]$/, "$1")) !== 0;
}

/** By a header that proxies add, or by HTTP/1.0, which nginx speaks to whom it stands before unless it is told otherwise. */
function isForwarded({ headers, httpVersion }: Pick<IncomingMessage, "headers" | "httpVersion">): boolean {
  return httpVersion === "1.0" || Object.keys(headers).some((name) => /^(forwarded|via|x-forwarded(-.*)?|x-real-ip)$/.test(name));
}

/** Without the form that IPv4 has on a socket for both, and without the interface of a link-local one. */
function addressOf(remoteAddress = ""): string {
  return remoteAddress.replace(/^::ffff:/, "").replace(/%.*$/, "");
}

/** To ask the system takes some fifty microseconds, which strangers could make a node spend. */
const KNOWN_FOR_MS = 2_000;

let known: ReadonlySet<string> = new Set();
let knownUntilMs = -Infinity;

function ownAddresses(): ReadonlySet<string> {
  const nowMs = performance.now();
  if (nowMs < knownUntilMs) return known;
  knownUntilMs = nowMs + KNOWN_FOR_MS;
  known = new Set(Object.values(networkInterfaces()).flatMap((some = []) => some.map(({ address }) => address)));
  return known;
}
