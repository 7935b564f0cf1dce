/**
 * The format of POST /v1/each. The request is a JSON array of parts. In the response, each reply is a line of JSON with the part's
 * position and the length of its body, and then that body and a line break:
 *
 *   [0,200,{"content-type":"application/json"},7]
 *   "world"
 */
import type { NodeRequest, Reply } from "./request-types.ts";
import { base64Of, joinBytes, utf8Text } from "./value.ts";

export const REPLIES_TYPE = "application/vnd.concord.replies";

/** The status of a part that has not run, and must be sent alone. */
export const NOT_RUN = 0;

const LINE_BREAK = 0x0a;

type Head = [position: number, status: number, headers: Record<string, string>, length: number];

export function envelopeOf(requests: readonly NodeRequest[], signal: AbortSignal | undefined): NodeRequest {
  const parts = requests.map(({ method, path, headers, body }) =>
    typeof body === "object" ? { method, path, headers, base64: base64Of(body) } : { method, path, headers, body },
  );
  const headers = { "content-type": "application/json" };
  const onlyReads = requests.every(({ method }) => method === "GET");
  return { method: "POST", path: "/v1/each", headers, body: JSON.stringify(parts), signal, onlyReads, accepted: [200] };
}

/** Returns the function that takes the response's chunks. Each reply gets its own copy of its bytes. */
export function readingReplies(node: string, onReply: (position: number, reply: Reply) => void): (chunk: Uint8Array) => void {
  let unread: Uint8Array[] = [];
  let lacking = 0;
  return (chunk) => {
    unread.push(chunk);
    lacking -= chunk.length;
    if (lacking > 0) return;
    const bytes = joinBytes(unread);
    let at = 0;
    for (let headEnd; (headEnd = bytes.indexOf(LINE_BREAK, at)) >= 0;) {
      const [position, status, headers, length] = JSON.parse(utf8Text(bytes.subarray(at, headEnd))) as Head;
      const end = headEnd + 1 + length;
      lacking = end + 1 - bytes.length;
      if (lacking > 0) break;
      onReply(position, { node, status, headers: { get: (name) => headers[name] ?? null }, bytes: bytes.slice(headEnd + 1, end) });
      at = end + 1;
    }
    unread = [bytes.subarray(at)];
  };
}
