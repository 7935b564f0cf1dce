/** GET /client.js: the client library as one file, for `import { connect } from "/client.js"`. GET /client.d.ts: its types. */
import type { Log } from "../../core/ports.ts";
import { createBuiltFile } from "./built-file.ts";
import { httpResponse, errorResponse } from "./exchange/http-response.ts";
import type { Handler } from "./exchange/call.ts";
import { matchesTag } from "./v1/conditions.ts";

const TYPES = { "client.js": "text/javascript; charset=utf-8", "client.d.ts": "text/plain; charset=utf-8" } as const;

type Name = keyof typeof TYPES;

export interface ClientFileRoutes {
  readonly code: Handler;
  readonly types: Handler;
}

export function createClientFileRoutes(log: Log): ClientFileRoutes {
  return { code: createRoute("client.js", log), types: createRoute("client.d.ts", log) };
}

function createRoute(name: Name, log: Log): Handler {
  const load = createBuiltFile(`client/${name}`);
  return async ({ incoming }) => {
    try {
      const { text, tag } = await load();
      // Browsers revalidate each time, so after an upgrade a page gets the client that matches the node.
      const headers = { etag: `"${tag}"`, "cache-control": "no-cache", "x-content-type-options": "nosniff" };
      if (matchesTag(incoming.headers["if-none-match"], tag)) return httpResponse(undefined, headers, 304);
      return httpResponse(text, { ...headers, "content-type": TYPES[name] });
    } catch (error) {
      log.write("warn", `cannot serve /${name}: ${error instanceof Error ? error.message : String(error)}`);
      return errorResponse(503, `${name} has not been built: run npm run build`);
    }
  };
}
