/** The app that runs while the port is bound but the data is not open yet. It answers health checks, and holds other requests. */
import { RETRY } from "./exchange/http-response.ts";
import { createHono, type FetchApp } from "./exchange/call.ts";
import { reject, respond } from "./exchange/response.ts";
import { ALIVE, OPENING } from "./operator.ts";

/** Opening the data usually takes less than a second. */
export const WAITING_MAX = 1_000;

export function createStartupApp(ready: Promise<FetchApp>): FetchApp {
  let waiting = 0;
  return createHono()
    .get("/livez", (c) => respond(c, ALIVE))
    .get("/readyz", (c) => respond(c, OPENING))
    .all("*", async (c) => {
      if (++waiting > WAITING_MAX) return reject(c, 503, "the data is being opened; try again", RETRY);
      return (await ready).fetch(c.req.raw, c.env);
    });
}
