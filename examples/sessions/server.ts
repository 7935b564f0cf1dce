/**
 * A web server of which several run side by side: whoever has logged in at one of them is logged in at all of them. Sessions, the count of wrong
 * passwords and the feature flags are in Concord; the server itself keeps nothing, and may be stopped at any time.
 *
 *   node --import=tsx examples/sessions/server.ts 8003 http://localhost:8001 http://localhost:8002     its port, and the nodes, the nearest first
 *
 * In a program of your own the import is "concord/client".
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

/** After the last request. */
const SESSION_MS = 30 * 60_000;
/** So many wrong passwords, and nobody gets in under that name for a while. */
const TRIES_MAX = 5;
const LOCKED_MS = 15 * 60_000;

/** Where there are real people, a slow hash of each password. */
const PASSWORDS = new Map([
  ["ada", "lovelace"],
  ["ben", "franklin"],
]);

const [port = "8003", ...nodes] = process.argv.slice(2);
const store = connect<Schema>({ nodes });
/** All flags, always at hand: reading one costs no request. */
const flags = store.mirror({ prefix: "flag/" });

const app = new Hono();

app.post("/login", async (call) => {
  const { user, password } = await call.req.parseBody();
  if (typeof user !== "string" || !/^[a-z]{1,20}$/.test(user)) return call.text("a name has up to 20 small letters\n", 400);
  const tries = `tries/${user}` as const;
  // Counted before the password is looked at, so that many tries at once do not get by. Who is locked out is not counted: the lock opens by itself.
  const isOpen = ((await store.get(tries)) ?? 0) < TRIES_MAX;
  const { value: count = Infinity } = isOpen ? await store.increment(tries, 1, { ttlMs: LOCKED_MS }) : {};
  if (count > TRIES_MAX) return call.text("too many wrong passwords; come back in a quarter of an hour\n", 429);
  if (PASSWORDS.get(user) !== password) return call.text("wrong name or password\n", 401);
  await store.delete(tries);
  const id = randomBytes(16).toString("base64url");
  const { token } = await store.put(`session/${id}`, { user }, { ttlMs: SESSION_MS });
  setCookie(call, "session", `${id}.${token}`, { httpOnly: true, sameSite: "Lax" });
  return call.text(`welcome, ${user}\n`);
});

app.post("/logout", async (call) => {
  const { id } = cookieOf(call);
  if (id !== undefined) await store.delete(`session/${id}`);
  deleteCookie(call, "session");
  return call.text("bye\n");
});

app.get("/", async (call) => {
  const session = await sessionOf(call);
  if (session === undefined) return call.text("log in first\n", 401);
  return call.text(flags.get("flag/new-look") === true ? `✨ ${session.user} ✨\n` : `hello, ${session.user}\n`);
});

app.onError((error, call) => {
  console.error(error);
  return call.text("the store does not answer; try again\n", 503);
});

/** Undefined for who is not logged in. */
async function sessionOf(call: Context): Promise<Session | undefined> {
  const { id, token } = cookieOf(call);
  if (id === undefined) return undefined;
  // With the token of the login: a node that has not heard of it yet asks the others first.
  const found = await store.read(`session/${id}`, { token }).catch((error: unknown) => {
    // The node that knows of the login is gone; or somebody has made up a cookie.
    if (error instanceof ClientError && (error.code === "behind" || error.code === "invalid")) return undefined;
    throw error;
  });
  // Renewed by who uses it, and not with every request. A touch brings nothing back that was deleted meanwhile.
  if (found !== undefined && found.expiresInMs! < SESSION_MS / 2) await store.touch(`session/${id}`, SESSION_MS);
  return found?.value;
}

function cookieOf(call: Context): { readonly id?: string; readonly token?: string } {
  return /^(?<id>[\w-]{22})\.(?<token>[\w-]+)$/.exec(getCookie(call, "session") ?? "")?.groups ?? {};
}

await flags.ready;
serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(port) }, () => console.log(`open on port ${port}`));
