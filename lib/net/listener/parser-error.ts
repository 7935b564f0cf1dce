/** Responds to requests that Node's parser rejects or that arrive too slowly. Node alone would send a status without an explanation. */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { formatError, HttpError, type ErrorFormat } from "../http/errors.ts";
import { ENCODING_ADVICE, targetBytesMax } from "../http/url.ts";

/** The size limit for the request line and the headers together. This is Node's default. */
export const HEADERS_BYTES_MAX = 16 * 1024;

interface ParserError extends Error {
  readonly code?: string;
  /** The packet on which parsing failed. */
  readonly rawPacket?: Uint8Array;
}

/** Returns the status that was sent, or undefined if none could be. `current` is the response in progress on this socket. */
export function respondToParserError(error: ParserError, socket: Socket, current: ServerResponse | undefined): number | undefined {
  // The bad bytes follow a complete request. The client would mistake a 400 for the response to that request, which is still running.
  if (current !== undefined && current.req.complete && !current.writableFinished && socket.writable) {
    // The client is not late: the node has stopped reading until its queued requests are answered (pipelining.ts).
    if (error.code === "ERR_HTTP_REQUEST_TIMEOUT" && socket.isPaused()) return undefined;
    socket.pause();
    current.shouldKeepAlive = false;
    current.once("close", () => socket.destroy(error));
    return undefined;
  }
  // Close without a response if one is already being sent, or if the error is below HTTP, such as a failed handshake.
  const isHttpError = error.code === "ERR_HTTP_REQUEST_TIMEOUT" || error.code?.startsWith("HPE_") === true;
  if (!isHttpError || !socket.writable || current?.headersSent === true) {
    socket.destroy(error);
    return undefined;
  }
  const [status, phrase, message] = describeError(error, socket);
  endWithError(socket, phrase, new HttpError(status, message));
  return status;
}

export function endWithError(socket: Socket, phrase: string, error: HttpError, format: ErrorFormat = "error"): void {
  const { text: body, headers } = formatError(error, format);
  const head = [
    `HTTP/1.1 ${error.status} ${phrase}`,
    `content-type: ${headers["content-type"]}`,
    `content-length: ${Buffer.byteLength(body)}`,
    "connection: close",
  ];
  socket.end(`${head.join("\r\n")}\r\n\r\n${body}`, () => socket.destroy());
}

function describeError({ code, rawPacket }: ParserError, socket: Socket): readonly [status: number, phrase: string, message: string] {
  if (code === "ERR_HTTP_REQUEST_TIMEOUT") return [408, "Request Timeout", "the request took too long to arrive"];
  if (code === "HPE_CHUNK_EXTENSIONS_OVERFLOW") return [413, "Content Too Large", "the body's chunk extensions are too large"];
  // The parser takes what follows a space in the URL for the protocol's name.
  if (code === "HPE_INVALID_URL" || (code === "HPE_INVALID_CONSTANT" && hasSpaceInTarget(rawPacket)))
    return [400, "Bad Request", `the URL is not valid; ${ENCODING_ADVICE}`];
  if (code !== "HPE_HEADER_OVERFLOW") return [400, "Bad Request", "this is not a valid HTTP/1.1 request"];
  if (isLongTarget(rawPacket, socket)) return [414, "URI Too Long", `the URL is longer than ${targetBytesMax} bytes`];
  return [431, "Request Header Fields Too Large", `the URL and the headers are larger than ${HEADERS_BYTES_MAX} bytes`];
}

function hasSpaceInTarget(packet: Uint8Array | undefined): boolean {
  return /^[A-Z]+ \S+ .+ HTTP\//.test(Buffer.from(packet ?? []).toString("latin1"));
}

/**
 * Whether the URL is too long. This is only detectable in a connection's first packet, because later packets do not show where a request
 * begins.
 */
function isLongTarget(packet: Uint8Array | undefined, { bytesRead }: Socket): boolean {
  if (packet === undefined || packet.length !== bytesRead) return false;
  const lineEnd = packet.indexOf(0x0a);
  return (lineEnd < 0 ? packet.length : lineEnd) > targetBytesMax;
}
