/**
 * Parses `--mqtt`, which is the URL of a broker or a request to start an embedded one.
 *
 *   mqtt://localhost:1883         mqtts://name:password@broker.example.org         mqtt://localhost/shop
 *   embedded                      embedded:1884                                    embedded://name:password@10.0.0.1
 *
 * The path becomes a prefix for all topics, so that several clusters can share a broker. Messages never show the credentials before the @.
 */
import { withoutSecrets } from "../../core/secrets.ts";
import { isLoopback } from "../auth/loopback.ts";
import { ConcordError } from "../../core/errors.ts";

export interface BrokerAddress {
  /** The broker is started by this node. */
  readonly isEmbedded: boolean;
  readonly isSecure: boolean;
  readonly host: string;
  readonly port: number;
  readonly username: string | undefined;
  readonly password: string | undefined;
  /** The topic prefix: empty, or ending with a slash. */
  readonly prefix: string;
  /** The URL for display, without credentials. */
  readonly shown: string;
}

const PORTS: Readonly<Record<string, number>> = { "mqtt:": 1883, "mqtts:": 8883, "embedded:": 1883 };

/** Throws `invalid` if the URL is malformed, or an embedded broker on a non-loopback address has no password. */
export function readBrokerAddress(input: string): BrokerAddress {
  const text = input.replace(
    /^embedded(?::(\d+))?$/,
    (_, port: string | undefined) => `embedded://127.0.0.1:${port ?? PORTS["embedded:"]}`,
  );
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const defaultPort = PORTS[url?.protocol ?? ""];
  if (url === undefined || defaultPort === undefined || url.hostname === "" || /[?#]/.test(text)) throw invalidUrl(input);
  const prefix = url.pathname.replace(/^\/|\/$/g, "");
  // `#` and `+` are wildcards in topics.
  if (/[#+]|%/.test(prefix)) throw invalidUrl(input);
  const isEmbedded = url.protocol === "embedded:";
  const host = url.hostname.replace(/^\[(.*)\]$/, "$1");
  const port = url.port === "" ? defaultPort : Number(url.port);
  if (isEmbedded && !isLoopback(host) && url.password === "") {
    throw invalid(
      `a broker at ${host} needs a password, or anyone on that network could read and change the data: use embedded://NAME:PASSWORD@${url.host}`,
    );
  }
  return {
    isEmbedded,
    isSecure: url.protocol === "mqtts:",
    host,
    port,
    username: url.username === "" ? undefined : decoded(url.username, input),
    password: url.password === "" ? undefined : decoded(url.password, input),
    prefix: prefix === "" ? "" : `${prefix}/`,
    shown: `${isEmbedded ? "mqtt:" : url.protocol}//${url.hostname}:${port}${prefix === "" ? "" : `/${prefix}`}`,
  };
}

function decoded(part: string, input: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw invalidUrl(input);
  }
}

function invalidUrl(input: string): ConcordError {
  const text = withoutSecrets(input);
  const advice = /^[\w.-]+(:\d+)?$/.test(text) ? `write mqtt://${text}` : "write mqtt://localhost:1883, or embedded";
  const encoding = text === input ? "" : `; in a name or password write %40 for @, %2F for /, and so on`;
  return invalid(`${JSON.stringify(text)} is not the URL of a broker: ${advice}${encoding}`);
}

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}

/** Begins the address of a node that is reached through a broker. */
export const BROKER_SCHEME = "mqtt:";

export function isAtBroker(address: string): boolean {
  return address.startsWith(BROKER_SCHEME);
}
