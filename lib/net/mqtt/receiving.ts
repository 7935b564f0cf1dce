/**
 * Handles several incoming messages at once, so that they share a group commit, and acknowledges each only when it has been handled.
 *
 * The library offers only one or the other: it reads the next packet when it sends the acknowledgement. So the PUBACK is written here.
 */
import type { MqttClient } from "./packages.ts";

/** Beyond either, reading pauses and the backlog stays with the broker. */
const PENDING_MAX = 512;
const PENDING_BYTES_MAX = 16 * 1024 * 1024;

/** Given an error, the library goes on to the next packet without acknowledging this one. */
const NOT_YET = new Error("acknowledged later");

const PUBACK = 0x40;

type Handler = (topic: string, payload: Uint8Array, isRetained: boolean) => Promise<void> | void;

export function receiveConcurrently(client: MqttClient, handle: Handler): void {
  let pending = 0;
  let pendingBytes = 0;
  let previous = Promise.resolve();
  client.handleMessage = ({ topic, payload, retain, qos, messageId = 0 }, next) => {
    const bytes = Buffer.from(payload);
    const handled = handle(topic, bytes, retain);
    if (handled === undefined && pending === 0) return next();
    pending++;
    pendingBytes += bytes.length;
    // MQTT requires acknowledgements in the order of arrival.
    previous = Promise.allSettled([previous, handled]).then(() => {
      pending--;
      pendingBytes -= bytes.length;
      if (qos === 1 && client.connected && !client.disconnecting)
        client.stream.write(Buffer.of(PUBACK, 2, messageId >> 8, messageId & 0xff));
    });
    if (pending < PENDING_MAX && pendingBytes < PENDING_BYTES_MAX) next(NOT_YET);
    else void previous.then(() => next(NOT_YET));
  };
}
