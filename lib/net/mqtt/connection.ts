/**
 * A broker connection that reconnects after every failure, for as long as the node runs.
 *
 * Each attempt creates a new client, with the library's own reconnect disabled. The library would resend unacknowledged messages, so an
 * oversized message would make the broker close the connection forever. Here the publish fails instead, and the sender decides what to do.
 */
import type { TlsTexts } from "../auth/tls-files.ts";
import { ConcordError } from "../../core/errors.ts";
import type { BrokerAddress } from "./broker-address.ts";
import type { ConnectMqtt, MqttClient } from "./packages.ts";
import { receiveConcurrently } from "./receiving.ts";

export interface ConnectionOptions {
  readonly connect: ConnectMqtt;
  readonly broker: BrokerAddress;
  /** The current client certificate and CA for mqtts. Without `ca`, the system's CAs are trusted. */
  readonly tls: () => Partial<TlsTexts>;
  /** Must be unique among the broker's connections. */
  readonly clientId: () => string;
  /** Use a persistent session: the broker queues QoS 1 messages while this node is disconnected. */
  readonly isPersistent: boolean;
  /** Try MQTT 5 before 3.1.1. It lets the broker hold more messages for a slow subscriber. */
  readonly prefersVersion5?: boolean;
  /** The topics to subscribe to, with their QoS: 0 is at most once, 1 is at least once. */
  readonly topics: () => Readonly<Record<string, 0 | 1>>;
  /** The MQTT will, which the broker publishes if the connection breaks. */
  readonly getWill?: (() => { readonly topic: string; readonly payload: string }) | undefined;
  /** Called when the connection is established and subscribed. */
  onUp(): void;
  /** Called once per outage. */
  onDown(why: string): void;
  /** Called in order, also while earlier messages are pending. A QoS 1 message is acknowledged when this has resolved. */
  onMessage(topic: string, payload: Uint8Array, isRetained: boolean): Promise<void> | void;
}

export interface Connection {
  readonly isUp: boolean;
  /** Resolves when the message is sent, or at QoS 1 when it is acknowledged. Rejects with `peer-failed` if the connection breaks first. */
  publish(topic: string, payload: string | Uint8Array, qos: 0 | 1): Promise<void>;
  close(): Promise<void>;
}

/** A restarted broker is back within seconds. */
const RETRY_MS = 1_000;

/** The keep-alive interval, which detects a silent broker. */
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
  let isDownReported = false;
  let retry: NodeJS.Timeout | undefined;
  /** Rejects each publish in flight when the connection breaks. */
  const inFlight = new Set<() => void>();

  const onClose = (why: string): void => {
    client = undefined;
    isUp = false;
    for (const reject of inFlight) reject();
    inFlight.clear();
    if (isClosed) return;
    if (!isDownReported) options.onDown(why);
    isDownReported = true;
    retry = setTimeout(open, RETRY_MS).unref();
  };

  const open = (isVersion5 = options.prefersVersion5 === true): void => {
    let why = "it closed the connection";
    // Brokers reject an unknown version in different ways, some by just closing the connection.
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
      isDownReported = false;
      options.onUp();
    };
    opened.on("connect", () => {
      mayFallBack = false;
      const wanted = Object.entries(options.topics()).map(([topic, qos]) => [topic, { qos }] as const);
      if (wanted.length === 0) return onSubscribed();
      opened.subscribe(Object.fromEntries(wanted), (error, granted = []) => {
        const denied = granted.filter(({ qos }) => qos >= FAILURE_CODE_MIN).map(({ topic }) => topic);
        if (error && denied.length === 0) why = reasonOf(error);
        if (denied.length > 0) why = `it does not allow this node to subscribe to ${denied.join(" and ")}`;
        if (error || denied.length > 0) {
          opened.end(true);
          return;
        }
        onSubscribed();
      });
    });
    opened.once("close", () => {
      // The client's timers would keep the process alive.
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
        inFlight.add(onBreak);
        to.publish(topic, typeof payload === "string" ? payload : asBuffer(payload), { qos }, (error) => {
          inFlight.delete(onBreak);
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
      // Disconnect cleanly, so that the broker does not publish the will. Force it after a timeout.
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
  { broker, tls, clientId, isPersistent, getWill }: ConnectionOptions,
  isVersion5: boolean,
): Parameters<ConnectMqtt>[0] {
  const { host, port, isSecure, username, password } = broker;
  const will = getWill?.();
  return {
    ...{ protocol: isSecure ? "mqtts" : "mqtt", host, port, reconnectPeriod: 0, connectTimeout: CONNECT_MS, keepalive: KEEP_ALIVE_S },
    ...{ clientId: clientId(), clean: !isPersistent, queueQoSZero: false, resubscribe: false, timerVariant: "native" },
    ...(isVersion5 && {
      protocolVersion: 5,
      properties: { receiveMaximum: UNACKNOWLEDGED_MAX, sessionExpiryInterval: isPersistent ? SESSION_NEVER_EXPIRES : 0 },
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
  return new ConcordError("peer-failed", "the connection to the broker was lost", { cause });
}

/** A readable reason that never includes the connection options, which the library may add to its errors. */
function reasonOf(error: Error & { readonly code?: string | number }): string {
  const { code, message } = error;
  if (code === "ECONNREFUSED") return "connection refused";
  if (code === "ENOTFOUND") return "host not found";
  if (code === 4 || code === 5 || code === 134 || code === 135) return "it rejected the name and password";
  return message.toLowerCase().startsWith("connack timeout") ? "it does not respond" : message;
}
