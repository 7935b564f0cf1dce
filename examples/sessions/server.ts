/**
 * A web server that can run as several instances with shared logins. Sessions, failed login counts and feature flags are stored in Concord.
 * The server keeps no state, so it can be stopped at any time.
 *
 *   node examples/sessions/server.ts 8003 http://localhost:8001 http://localhost:8002     its port, and the nodes, nearest first
 *
 * In your own program, import from "concord/client".
 */
import { randomBytes } from "node:crypto";
import { serve } from "@hono/node-server";
import { Hono, type Context } from "hono";
import { deleteCookie, getCookie, setCookie } from "hono/cookie";
import { ClientError, connect } from "../../lib/client/sdk/connect.ts";

interface Session {
  readonly user: string;
}

interface Schema {
  [session: `session/${string}`]: Session;
  [tries: `tries/${string}`]: number;
  [flag: `flag/${string}`]: boolean;
}

/** How long an unused session lasts. */
const SESSION_MS = 30 * 60_000;
/** After this many wrong passwords, the account is locked for LOCKED_MS. */
const TRIES_MAX = 5;
const LOCKED_MS = 15 * 60_000;

/** A real application stores a slow hash of each password instead. */
const PASSWORDS = new Map([
  ["ada", "lovelace"],
  ["ben", "franklin"],
]);

const [port = "8003", ...nodes] = process.argv.slice(2);
const store = connect<Schema>({ nodes, text: "string" });
/** A local copy of all flags, so reading a flag needs no request. */
const flags = store.mirror({ prefix: "flag/" });

const app = new Hono();

app.post("/login", async (c) => {
  const { user, password } = await c.req.parseBody();
  if (typeof user !== "string" || !/^[a-z]{1,20}$/.test(user)) return c.text("a name has up to 20 small letters\n", 400);
  const tries = `tries/${user}` as const;
  // Count the attempt before checking the password, so that parallel attempts cannot exceed the limit. Attempts on a locked account are not
  // counted, so that the lock expires.
  const isOpen = ((await store.get(tries)) ?? 0) < TRIES_MAX;
  const { value: count = Infinity } = isOpen ? await store.increment(tries, 1, { ttlMs: LOCKED_MS }) : {};
  if (count > TRIES_MAX) return c.text("too many wrong passwords; come back in a quarter of an hour\n", 429);
  if (PASSWORDS.get(user) !== password) return c.text("wrong name or password\n", 401);
  await store.delete(tries);
  const id = randomBytes(16).toString("base64url");
  const { token } = await store.put(`session/${id}`, { user }, { ttlMs: SESSION_MS });
  setCookie(c, "session", `${id}.${token}`, { httpOnly: true, sameSite: "Lax" });
  return c.text(`welcome, ${user}\n`);
});

app.post("/logout", async (c) => {
  const { id } = cookieOf(c);
  if (id !== undefined) await store.delete(`session/${id}`);
  deleteCookie(c, "session");
  return c.text("bye\n");
});

app.get("/", async (c) => {
  const session = await sessionOf(c);
  if (session === undefined) return c.text("log in first\n", 401);
  return c.text(flags.get("flag/new-look") === true ? `✨ ${session.user} ✨\n` : `hello, ${session.user}\n`);
});

app.onError((error, c) => {
  console.error(error);
  return c.text("the store does not answer; try again\n", 503);
});

/** Returns undefined if the user is not logged in. */
async function sessionOf(c: Context): Promise<Session | undefined> {
  const { id, token } = cookieOf(c);
  if (id === undefined) return undefined;
  // With the login's token, a node that has not received the login yet fetches it from its peers first.
  const found = await store.read(`session/${id}`, { token }).catch((error: unknown) => {
    // The only node that has the login is down, or the cookie is forged.
    if (error instanceof ClientError && (error.code === "behind" || error.code === "invalid")) return undefined;
    throw error;
  });
  // Renew only when half the time has passed, to save writes. `touch` never restores a session that was just deleted.
  if (found !== undefined && found.expiresInMs! < SESSION_MS / 2) await store.touch(`session/${id}`, SESSION_MS);
  return found?.value;
}

function cookieOf(c: Context): { readonly id?: string; readonly token?: string } {
  return /^(?<id>[\w-]{22})\.(?<token>[\w-]+)$/.exec(getCookie(c, "session") ?? "")?.groups ?? {};
}

await flags.ready;
serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(port) }, () => console.log(`open on port ${port}`));
