/**
 * A connection to the broker that is always wanted: when it breaks, or the broker refuses, it is tried again for as long as the node runs.
 *
 * Each attempt is a new client of the library, whose own reconnecting is switched off: it would send what was under way again, and a broker that
 * closes the connection over a message that is too large for it would do so for ever. Here the sender is told, and decides.
 */
import type { TlsTexts } from "../auth/tls-files.ts";
import { ConcordError } from "../../core/errors.ts";
import type { BrokerAddress } from "./broker-address.ts";
import type { ConnectMqtt, MqttClient } from "./packages.ts";
import { receiveConcurrently } from "./receiving.ts";

export interface ConnectionOptions {
  readonly connect: ConnectMqtt;
  readonly broker: BrokerAddress;
  /** What this node shows to a broker at mqtts, and whom it believes, as of now. Without `ca` those that the system believes. */
  readonly tls: () => Partial<TlsTexts>;
  /** No two connections may have the same one. */
  readonly clientId: () => string;
  /** The broker keeps what comes with quality 1 while this node is away. */
  readonly isLasting: boolean;
  /** Try MQTT 5 before 3.1.1. It lets the broker hold more messages for a slow subscriber. */
  readonly prefersVersion5?: boolean;
  /** The quality with which each topic is read: 0 may be lost, 1 comes at least once. */
  readonly topics: () => Readonly<Record<string, 0 | 1>>;
  /** What the broker says when the connection breaks. */
  readonly lastWords?: (() => { readonly topic: string; readonly payload: string }) | undefined;
  /** What is published from now on arrives, and what others publish comes. */
  onUp(): void;
  /** Told once until the next onUp. */
  onDown(why: string): void;
  /** Called in order, also while earlier messages are pending. A QoS 1 message is acknowledged when this has resolved. */
  onMessage(topic: string, payload: Uint8Array, isRetained: boolean): Promise<void> | void;
}

export interface Connection {
  readonly isUp: boolean;
  /** Resolves when it is sent, or with quality 1 when the broker has it. Rejects with `peer-failed` when the connection breaks before. */
  publish(topic: string, payload: string | Uint8Array, quality: 0 | 1): Promise<void>;
  close(): Promise<void>;
}

/** A broker that was restarted is back within seconds. */
const RETRY_MS = 1_000;

/** After so long without a sign the broker counts as gone. */
const KEEP_ALIVE_S = 15;

const CONNECT_MS = 10_000;

/** MQTT 5's maximum. The broker counts these apart from its queue, which mosquitto limits to 1,000 messages. */
const UNACKNOWLEDGED_MAX = 65_535;

const SESSION_NEVER_EXPIRES = 0xffff_ffff;

/** Reason codes from here on are failures. */
const FAILURE_CODE_MIN = 128;

export function openConnection(options: ConnectionOptions): Connection {
  let client: MqttClient | undefined;
  let isUp = false;
  let isClosed = false;
  let toldDown = false;
  let retry: NodeJS.Timeout | undefined;
  /** Called when the connection breaks, for what is under way. */
  const breaking = new Set<() => void>();

  const onClose = (why: string): void => {
    client = undefined;
    isUp = false;
    for (const reject of breaking) reject();
    breaking.clear();
    if (isClosed) return;
    if (!toldDown) options.onDown(why);
    toldDown = true;
    retry = setTimeout(open, RETRY_MS).unref();
  };

  const open = (isVersion5 = options.prefersVersion5 === true): void => {
    let why = "it closed the connection";
    // Brokers refuse an unknown version in different ways, some by just closing the connection.
    let mayFallBack = isVersion5;
    const opened = options.connect(clientOptions(options, isVersion5));
    client = opened;
    receiveConcurrently(opened, (topic, payload, isRetained) => options.onMessage(topic, payload, isRetained));
    opened.on("error", (error) => {
      why = reasonOf(error);
      if ("syscall" in error && error.syscall !== "read") mayFallBack = false;
    });
    const onSubscribed = (): void => {
      if (client !== opened || isClosed) return;
      isUp = true;
      toldDown = false;
      options.onUp();
    };
    opened.on("connect", () => {
      mayFallBack = false;
      const wanted = Object.entries(options.topics()).map(([topic, qos]) => [topic, { qos }] as const);
      if (wanted.length === 0) return onSubscribed();
      opened.subscribe(Object.fromEntries(wanted), (error, granted = []) => {
        const refused = granted.filter(({ qos }) => qos >= FAILURE_CODE_MIN).map(({ topic }) => topic);
        if (error && refused.length === 0) why = reasonOf(error);
        if (refused.length > 0) why = `it does not let this node read ${refused.join(" and ")}`;
        if (error || refused.length > 0) return void opened.end(true);
        onSubscribed();
      });
    });
    opened.once("close", () => {
      // Its timers would keep the process.
      opened.end(true);
      if (client !== opened) return;
      if (mayFallBack && !isClosed) open(false);
      else onClose(why);
    });
  };
  open();

  return {
    get isUp() {
      return isUp;
    },
    publish(topic, payload, qos) {
      const to = client;
      if (!isUp || to === undefined) return Promise.reject(broken());
      return new Promise((resolve, reject) => {
        const onBreak = (): void => reject(broken());
        breaking.add(onBreak);
        to.publish(topic, typeof payload === "string" ? payload : asBuffer(payload), { qos }, (error) => {
          breaking.delete(onBreak);
          if (error) reject(broken(error));
          else resolve();
        });
      });
    },
    async close() {
      isClosed = true;
      clearTimeout(retry);
      const last = client;
      if (last === undefined) return;
      // Orderly, so that the broker does not say the last words; but not for ever.
      await new Promise<void>((resolve) => {
        const timer = setTimeout(() => last.end(true, () => resolve()), RETRY_MS);
        last.end(!last.connected, {}, () => {
          clearTimeout(timer);
          resolve();
        });
      });
    },
  };
}

function clientOptions(
  { broker, tls, clientId, isLasting, lastWords }: ConnectionOptions,
  isVersion5: boolean,
): Parameters<ConnectMqtt>[0] {
  const { host, port, isSecure, username, password } = broker;
  const will = lastWords?.();
  return {
    ...{ protocol: isSecure ? "mqtts" : "mqtt", host, port, reconnectPeriod: 0, connectTimeout: CONNECT_MS, keepalive: KEEP_ALIVE_S },
    ...{ clientId: clientId(), clean: !isLasting, queueQoSZero: false, resubscribe: false, timerVariant: "native" },
    ...(isVersion5 && {
      protocolVersion: 5,
      properties: { receiveMaximum: UNACKNOWLEDGED_MAX, sessionExpiryInterval: isLasting ? SESSION_NEVER_EXPIRES : 0 },
    }),
    ...(username !== undefined && { username }),
    ...(password !== undefined && { password }),
    ...(will !== undefined && { will: { topic: will.topic, payload: Buffer.from(will.payload), qos: 0, retain: false } }),
    ...(isSecure && tls()),
  };
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function broken(cause?: Error): ConcordError {
  return new ConcordError("peer-failed", "the connection to the broker is gone", { cause });
}

/** In a person's words, and never with what the library adds of the options. */
function reasonOf(error: Error & { readonly code?: string | number }): string {
  const { code, message } = error;
  if (code === "ECONNREFUSED") return "connection refused";
  if (code === "ENOTFOUND") return "there is no such host";
  if (code === 4 || code === 5 || code === 134 || code === 135) return "it refuses the name and password";
  return message.toLowerCase().startsWith("connack timeout") ? "it does not answer" : message;
}
