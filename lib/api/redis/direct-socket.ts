/**
 * Reads from a socket and writes to it past Node's streams, which take longer for a small packet than a GET takes: a new piece of memory for each one that
 * comes, and a request object and a callback for each one that goes.
 *
 * Both use parts of a socket that Node does not promise. Where these are not as expected, and under TLS, the streams do the work.
 */
import { writeSync } from "node:fs";
import type { Socket } from "node:net";
import { Memory } from "../../core/data/byte-views.ts";

interface Handle {
  /** Negative where sockets are no files, as on Windows. */
  readonly fd?: number;
  useUserBuffer?(buffer: Buffer): void;
}

/** One for all connections: a packet is copied out before the next is read. */
const incoming = new Memory(Buffer.allocUnsafeSlow(64 * 1024));

/** As `socket.on("data", take)`. It sets what the option `onread` would, which Node offers only for sockets that it connects itself. */
export function readDirectly(socket: Socket, take: (packet: Buffer) => void): void {
  socket.on("data", take);
  const handle = handleOf(socket);
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) => symbols.find(({ description }) => description === name));
  if (handle?.useUserBuffer === undefined || buffer === undefined || callback === undefined || socket.readableLength > 0) return;
  Object.assign(socket, { [buffer]: incoming.bytes, [callback]: (bytes: number): void => take(incoming.copy(0, bytes)) });
  handle.useUserBuffer(incoming.bytes);
}

/** Returns what writes as `socket.write` does, but has done with the bytes when it returns. */
export function createDirectWrite(socket: Socket): (bytes: Buffer) => void {
  const file = handleOf(socket)?.fd ?? -1;
  return (bytes) => {
    // Once the socket is closed, its number may be that of any other file.
    if (!socket.writable) return;
    const written = file >= 0 && socket.writableLength === 0 ? writeAtOnce(file, bytes) : 0;
    if (written < bytes.length) socket.write(Buffer.from(bytes.subarray(written)));
  };
}

/** Returns how many bytes the system has taken. */
function writeAtOnce(file: number, bytes: Buffer): number {
  try {
    return writeSync(file, bytes, 0, bytes.length);
  } catch {
    // The line is full or broken. The stream finds out the same, and waits or closes.
    return 0;
  }
}

function handleOf(socket: Socket): Handle | undefined {
  return "encrypted" in socket ? undefined : ((socket as Socket & { readonly _handle?: Handle | null })._handle ?? undefined);
}
