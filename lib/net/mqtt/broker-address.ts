/**
 * What `--mqtt` says: where the broker is, or that this node starts one itself.
 *
 *   mqtt://localhost:1883         mqtts://name:password@broker.example.org         mqtt://localhost/shop
 *   embedded                      embedded:1884                                    embedded://name:password@10.0.0.1
 *
 * A path stands before all topics, so that several clusters can share a broker. What stands before an @ is a secret: no message shows it.
 */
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
  /** Stands before every topic: nothing, or a text that ends with a slash. */
  readonly prefix: string;
  /** For people: without name and password. */
  readonly shown: string;
}

const PORTS: Readonly<Record<string, number>> = { "mqtt:": 1883, "mqtts:": 8883, "embedded:": 1883 };

/** Throws `invalid`. */
export function readBrokerAddress(given: string): BrokerAddress {
  const text = given.replace(
    /^embedded(?::(\d+))?$/,
    (_, port: string | undefined) => `embedded://127.0.0.1:${port ?? PORTS["embedded:"]}`,
  );
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const usualPort = PORTS[url?.protocol ?? ""];
  if (url === undefined || usualPort === undefined || url.hostname === "" || /[?#]/.test(text)) throw refused(given);
  const prefix = url.pathname.replace(/^\/|\/$/g, "");
  // In a topic they stand for others.
  if (/[#+]|%/.test(prefix)) throw refused(given);
  const isEmbedded = url.protocol === "embedded:";
  const host = url.hostname.replace(/^\[(.*)\]$/, "$1");
  const port = url.port === "" ? usualPort : Number(url.port);
  if (isEmbedded && !isLoopback(host) && url.password === "") {
    throw invalid(`a broker at ${host} would let anybody there read and change the data: write embedded://NAME:PASSWORD@${url.host}`);
  }
  return {
    isEmbedded,
    isSecure: url.protocol === "mqtts:",
    host,
    port,
    username: url.username === "" ? undefined : decoded(url.username, given),
    password: url.password === "" ? undefined : decoded(url.password, given),
    prefix: prefix === "" ? "" : `${prefix}/`,
    shown: `${isEmbedded ? "mqtt:" : url.protocol}//${url.hostname}:${port}${prefix === "" ? "" : `/${prefix}`}`,
  };
}

function decoded(part: string, given: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw refused(given);
  }
}

function refused(given: string): ConcordError {
  const text = given.replace(/^([a-z]*:?\/\/)?.*@/is, (_, scheme = "") => `${scheme}…@`);
  const advice = /^[\w.-]+(:\d+)?$/.test(text) ? `write mqtt://${text}` : "write mqtt://localhost:1883, or embedded";
  const encoding = text === given ? "" : `; in a name or password write %40 for @, %2F for /, and so on`;
  return invalid(`${JSON.stringify(text)} is not the URL of a broker: ${advice}${encoding}`);
}

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}
