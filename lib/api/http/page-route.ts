/**
 * GET /: the page (lib/web/) for browsers, and a few example commands for other clients.
 *
 * The page contains no data, so it needs no token; it fetches data with the token that its user enters. The Content Security Policy allows
 * only the page's own script and style, by hash, so nothing in a stored value can run.
 */
import { createHash } from "node:crypto";
import type { Log } from "../../core/ports.ts";
import { createBuiltFile } from "./built-file.ts";
import type { Bindings } from "../../net/listener/app.ts";
import type { Handler } from "./io/context.ts";
import { HttpError, type HeaderValues } from "../../net/http/errors.ts";
import { errorResponse, respond } from "./io/response.ts";
import { matchesTag } from "./v1/conditions.ts";

/** `textFor` builds the response for clients that do not accept HTML. `base` is the requested URL without a trailing slash. */
export function createPageRoute(log: Log, textFor: (base: string) => string = commandsFor): Handler {
  const load = createBuiltFile("page/index.html");
  let headers: HeaderValues | undefined;
  return async (c) => {
    const { accept = "", "if-none-match": known } = c.env.incoming.headers;
    if (!accept.includes("text/html"))
      return respond(c, textFor(baseOf(c.env)), 200, { "content-type": "text/plain; charset=utf-8", vary: "Accept" });
    try {
      const { text, tag } = await load();
      headers ??= { ...headersFor(text), etag: `"${tag}"` };
      return matchesTag(known, tag) ? c.body(null, 304, headers) : respond(c, text, 200, headers);
    } catch (error) {
      log.write("warn", `cannot serve the page: ${error instanceof Error ? error.message : String(error)}`);
      return errorResponse(c, new HttpError(503, "the page has not been built: run npm run build"));
    }
  };
}

function headersFor(html: string): Record<string, string> {
  const policy = [
    "default-src 'none'",
    `script-src ${hashIn(html, "script")}`,
    `style-src ${hashIn(html, "style")}`,
    "connect-src 'self'",
    // Images stored as values, and the empty icon.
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

/** The CSP hash of the page's only element with this name. */
function hashIn(html: string, element: "script" | "style"): string {
  const from = html.indexOf(">", html.indexOf(`<${element}`)) + 1;
  const text = html.slice(from, html.indexOf(`</${element}>`, from));
  return `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
}

function baseOf({ incoming, mount }: Bindings): string {
  const scheme = "encrypted" in incoming.socket ? "https" : "http";
  return `${scheme}://${incoming.headers.host ?? "localhost"}${mount?.path ?? ""}`;
}

/** curl assumes `http://`. */
function commandsFor(base: string): string {
  const short = base.replace(/^http:\/\//, "");
  return [
    "This is a Concord node. Try:",
    "",
    `  curl ${short}/store -d '{"key":"hello","value":"world"}'`,
    `  curl '${short}/store/key?key=hello'`,
    `  curl ${short}/status`,
    "",
    `Open ${base}/ in a browser to see the node. The API reference is at ${base}/docs`,
    "",
  ].join("\n");
}
