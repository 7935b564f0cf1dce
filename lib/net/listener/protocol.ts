/**
 * HTTP/1.1, HTTP/2 and Redis share one port. This file reads the first bytes of a connection (after the TLS handshake, if there is one)
 * before any parser is attached, so that the listener can choose the protocol.
 *
 * A connection may stay silent for a long time: some Redis clients connect long before their first command.
 */
import type { Socket } from "node:net";

const HTTP2_PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "latin1");

/** This much of a first line is enough to tell an inline Redis command from an HTTP request. */
const LINE_BYTES_MAX = 1024;

const CR = 0x0d;
const LF = 0x0a;

export function isHttp2(first: Buffer): boolean {
  return HTTP2_PREFACE.equals(first.subarray(0, HTTP2_PREFACE.length));
}

/** HTTP requests and inline Redis commands both start with a word, so these need their whole first line. */
function isEnoughToDecide(first: Buffer): boolean {
  if (first.length < HTTP2_PREFACE.length && first.equals(HTTP2_PREFACE.subarray(0, first.length))) return false;
  return first.includes("\n") || first.length >= LINE_BYTES_MAX || !/^[a-z]/i.test(first.toString("latin1", 0, 1));
}

export interface DetectorOptions {
  /** A connection that sends nothing for this long is closed without a reply. */
  readonly silentMsMax: number;
  /** Time allowed from the first byte until the protocol is known. */
  readonly firstLineMsMax: number;
  /** `first` has been consumed from the socket. The callback must attach the next reader before it returns. */
  readonly onDetected: (first: Buffer, socket: Socket) => void;
  /** The callback must close the socket. */
  readonly onTooSlow: (socket: Socket) => void;
}

export interface Detector {
  /** Connections whose protocol is not known yet, oldest first. */
  readonly pending: ReadonlySet<Socket>;
  add(socket: Socket): void;
}

export function createDetector({ silentMsMax, firstLineMsMax, onDetected, onTooSlow }: DetectorOptions): Detector {
  const pending = new Set<Socket>();
  return {
    pending,
    add(socket) {
      let first: Buffer | undefined;
      const close = (): void => {
        socket.destroy();
      };
      // After a pause of this process, timers fire before the waiting input is read.
      const unlessInput = (giveUp: () => void) => (): void => {
        const due = timer;
        setImmediate(() => pending.has(socket) && timer === due && giveUp());
      };
      let timer = setTimeout(unlessInput(close), silentMsMax);
      const detach = (): void => {
        pending.delete(socket);
        clearTimeout(timer);
        socket.off("data", onData).off("end", close).off("close", detach);
      };
      const onData = (chunk: Buffer): void => {
        const isFirstChunk = first === undefined;
        // HTTP and Redis both ignore blank lines, and redis-cli --pipe may begin with one.
        const start = isFirstChunk ? chunk.findIndex((byte) => byte !== CR && byte !== LF) : 0;
        if (start < 0) return;
        first = first === undefined ? chunk.subarray(start) : Buffer.concat([first, chunk]);
        if (isEnoughToDecide(first)) {
          detach();
          onDetected(first, socket);
        } else if (isFirstChunk) {
          clearTimeout(timer);
          const onLate = (): void => {
            detach();
            onTooSlow(socket);
          };
          timer = setTimeout(unlessInput(onLate), firstLineMsMax);
        }
      };
      pending.add(socket);
      // The socket destroys itself on an error; the listener only keeps the event from being unhandled.
      socket.on("error", () => undefined);
      socket.on("data", onData).on("end", close).on("close", detach);
    },
  };
}
