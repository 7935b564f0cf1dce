/**
 * GET /: the page (lib/web/) for browsers, and a few lines of text for everybody else, who has come to see whether anybody is there.
 *
 * It is the same file for all and holds no data, so it is given to anybody: the page asks the node for what it shows, with the token that its user types.
 * The policy names the one script and the one style by their hashes, so that nothing else runs, whatever stands in a value.
 */
import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import type { Log } from "../../core/ports.ts";
import { createBuiltFile } from "./built-file.ts";
import { answer, errorAnswer, type Answer } from "./exchange/answer.ts";
import type { Call, Handler } from "./exchange/call.ts";
import { isAmong } from "./v1/conditions.ts";

/** `textFor`: what is told to who does not want HTML. `base`: the URL that was asked for, such as http://localhost:8001, without a slash at its end. */
export function createPageRoute(log: Log, textFor: (base: string) => string = commandsFor): Handler {
  const load = createBuiltFile("page/index.html");
  let page: { readonly answer: Answer; readonly tag: string } | undefined;
  return async (call) => {
    const { accept = "", "if-none-match": known } = call.incoming.headers;
    if (!accept.includes("text/html"))
      return answer(textFor(baseOf(call)), { "content-type": "text/plain; charset=utf-8", vary: "Accept" });
    try {
      if (page === undefined) {
        const { text, tag } = await load();
        page = { answer: answer(text, { ...headersFor(text), etag: `"${tag}"` }), tag };
      }
      return isAmong(known, page.tag) ? { ...page.answer, status: 304, body: undefined } : page.answer;
    } catch (error) {
      log.write("warn", `cannot serve the page: ${error instanceof Error ? error.message : String(error)}`);
      return errorAnswer(503, "the page has not been built: run npm run build");
    }
  };
}

function headersFor(html: string): Record<string, string> {
  const policy = [
    "default-src 'none'",
    `script-src ${hashIn(html, "script")}`,
    `style-src ${hashIn(html, "style")}`,
    "connect-src 'self'",
    // Pictures that are stored as values, and the empty icon.
    "img-src blob: data:",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ];
  return {
    "content-type": "text/html; charset=utf-8",
    "content-security-policy": policy.join("; "),
    "cache-control": "no-cache",
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    vary: "Accept",
  };
}

/** Of what stands in the one element of that name, as the policy wants it. */
function hashIn(html: string, element: "script" | "style"): string {
  const from = html.indexOf(">", html.indexOf(`<${element}`)) + 1;
  const text = html.slice(from, html.indexOf(`</${element}>`, from));
  return `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
}

function baseOf({ incoming, mount }: Pick<Call, "mount"> & { readonly incoming: IncomingMessage }): string {
  const scheme = "encrypted" in incoming.socket ? "https" : "http";
  return `${scheme}://${incoming.headers.host ?? "localhost"}${mount}`;
}

/** `http://` is what curl assumes. */
function commandsFor(base: string): string {
  const short = base.replace(/^http:\/\//, "");
  return [
    "This is a node of Concord. Try:",
    "",
    `  curl ${short}/store -d '{"key":"hello","value":"world"}'`,
    `  curl '${short}/store/key?key=hello'`,
    `  curl ${short}/status`,
    "",
    `A browser shows the node at ${base}/ and all that it answers at ${base}/docs`,
    "",
  ].join("\n");
}
