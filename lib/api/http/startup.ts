/** The app that runs while the port is bound but the data is not open yet. It holds requests, but answers health checks, or it would look hung. */
import { createHono } from "./io/context.ts";
import type { FetchApp } from "../../net/listener/app.ts";
import { HttpError, RETRY } from "../../net/http/errors.ts";
import { WAITING_MAX } from "../../net/http/limits.ts";
import { errorResponse } from "./io/response.ts";
import { alive, ifReady, notReady } from "./operator.ts";

const OPENING = "the data is being opened";

export function createStartupApp(ready: Promise<FetchApp>): FetchApp {
  let waiting = 0;
  return createHono()
    .get("/livez", alive)
    .get("/readyz", (c) => notReady(c, OPENING))
    .use(ifReady(() => OPENING))
    .all("*", async (c) => {
      if (++waiting > WAITING_MAX) return errorResponse(c, new HttpError(503, `${OPENING}; try again`, { headers: RETRY }));
      return (await ready).fetch(c.req.raw, c.env);
    });
}
