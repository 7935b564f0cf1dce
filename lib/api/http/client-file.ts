/** GET /client.js: the client library as one file, for `import { connect } from "/client.js"`. GET /client.d.ts: its types. */
import type { Log } from "../../core/ports.ts";
import { createBuiltFile } from "./built-file.ts";
import type { Handler } from "./io/context.ts";
import { HttpError } from "../../net/http/errors.ts";
import { errorResponse, respond } from "./io/response.ts";
import { matchesTag } from "./v1/conditions.ts";

const TYPES = { "client.js": "text/javascript; charset=utf-8", "client.d.ts": "text/plain; charset=utf-8" } as const;

export function createClientFileRoute(name: keyof typeof TYPES, log: Log): Handler {
  const load = createBuiltFile(`client/${name}`);
  return async (c) => {
    try {
      const { text, tag } = await load();
      // Browsers revalidate each time, so after an upgrade a page gets the client that matches the node.
      const headers = { etag: `"${tag}"`, "cache-control": "no-cache", "x-content-type-options": "nosniff" };
      if (matchesTag(c.req.header("if-none-match"), tag)) return c.body(null, 304, headers);
      return respond(c, text, 200, { ...headers, "content-type": TYPES[name] });
    } catch (error) {
      log.write("warn", `cannot serve /${name}: ${error instanceof Error ? error.message : String(error)}`);
      return errorResponse(c, new HttpError(503, `${name} has not been built: run npm run build`));
    }
  };
}
