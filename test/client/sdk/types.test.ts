/** Compile-time tests of the client's types. A failure shows up in the type-check step of `npm test`. */
import test from "ava";
import { ClientError, type Change, type ClientErrorCode, type Entry, type Found, type Session } from "../../../lib/client/sdk/connect.ts";
import { connect } from "../../support/patience.ts";

/** True if both types are identical. */
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
/** Asserts that a value has exactly the type T. */
const is =
  <T>() =>
  <V>(_value: V, holds: Same<V, T>): boolean =>
    holds;

interface User {
  readonly name: string;
}

interface Schema {
  readonly config: { readonly dark: boolean };
  readonly [user: `user/${string}`]: User;
}

interface Patterns {
  readonly a: 1;
  readonly "a/bc/x": 1;
  readonly [number: `n${number}/x`]: 2;
  readonly [slash: `a/${bigint}`]: 3;
  readonly [log: `${string}.log`]: 4;
}

/** Never called, only compiled. */
export async function compiled(): Promise<void> {
  const store = connect("http://localhost:8001");
  const unknown = await store.get("k");
  is<unknown>()(unknown, true);
  const user = await store.get<User>("k");
  is<User | undefined>()(user, true);
  const found = await store.read<User>("k");
  is<Found<User> | undefined>()(found, true);
  await store.put("k", { anything: [1] });

  const typed = connect<Schema>({ nodes: ["http://localhost:8001"] });
  const config = await typed.get("config");
  is<Schema["config"] | undefined>()(config, true);
  const ada = await typed.get("user/ada");
  is<User | undefined>()(ada, true);
  const other = await typed.get<number>("config");
  is<number | undefined>()(other, true);
  await typed.put("user/ada", { name: "Ada" });
  // @ts-expect-error -- wrong value type for this key
  await typed.put("user/ada", { dark: true });
  // @ts-expect-error -- the key is not in the schema
  await typed.get("nothing");
  await typed.batch([
    { op: "put", key: "config", value: { dark: true } },
    { op: "delete", key: "user/ada" },
  ]);
  // @ts-expect-error -- the value type of a different key
  await typed.batch([{ op: "put", key: "config", value: { name: "Ada" } }]);
  const session: Session<Schema> = typed.session();
  is<boolean>()(await session.touch("config", 1), true);
  for await (const entry of typed.list()) {
    is<Entry<User | Schema["config"], "config" | `user/${string}`>>()(entry, true);
    const all: Entry<User | Schema["config"]> = entry;
    is<User | Schema["config"] | undefined>()(await typed.get(entry.key), true);
    await typed.delete(entry.key);
    is<string>()(all.key, true);
  }
  for await (const { key, value } of typed.list({ prefix: "user/a", reverse: true })) {
    is<User | undefined>()(value, true);
    is<User | undefined>()(await typed.get(key), true);
  }
  for await (const { value } of typed.session().list({ prefix: "con" })) is<Schema["config"] | undefined>()(value, true);
  const somePrefix: string = String(unknown);
  for await (const { value } of typed.list({ prefix: somePrefix })) is<User | Schema["config"] | undefined>()(value, true);
  for await (const { value } of typed.list<number>({ prefix: "user/" })) is<number | undefined>()(value, true);
  for await (const { key } of typed.list({ prefix: "users" })) is<never>()(key, true);
  const typedByCaller = async <T>(use: (value: T | undefined) => void): Promise<void> => {
    for await (const { value } of store.list<T>()) use(value);
    for await (const change of store.watch<T>()) if (change.kind === "put") use(change.value);
  };
  await typedByCaller(String);
  for await (const change of typed.watch({ prefix: "user/" })) {
    if (change.kind === "put") is<User | undefined>()(change.value ?? (await typed.get(change.key)), true);
  }
  for await (const event of typed.watch({ prefix: "user/", initial: true })) {
    is<"put" | "delete" | "expire" | "reset" | "caught-up" | "checkpoint">()(event.kind, true);
    if (event.kind === "put") is<User>()(event.value, true);
  }
  is<User | undefined>()(await typed.update("user/ada", (old) => ({ name: old?.name ?? "Ada" })), true);
  is<number | undefined>()(await store.update<number>("k", async (count = 0) => count + 1), true);
  // @ts-expect-error -- the key may be missing
  await typed.session().update("user/ada", (old) => ({ name: old.name }));
  // @ts-expect-error -- wrong value type for this key
  await typed.update("user/ada", () => ({ dark: true }));
  const users = typed.mirror({ prefix: "user/" });
  is<User | undefined>()(users.get("user/ada"), true);
  for (const [key, value] of users) await typed.put(key, value);
  for await (const { key } of typed.conflicts({ prefix: "user/" })) await typed.resolve(key, ([first]) => first!);
  const patterns = connect<Patterns>("http://localhost:8001");
  for await (const { key } of patterns.list({ prefix: "n1" })) is<`n${number}/x` | `${string}.log`>()(key, true);
  for await (const { key } of patterns.list({ prefix: `a/${somePrefix}/x` })) is<"a/bc/x" | `a/${bigint}` | `${string}.log`>()(key, true);
  for await (const { key } of patterns.list({ prefix: "a" })) is<"a" | "a/bc/x" | `a/${bigint}` | `${string}.log`>()(key, true);
  for await (const entry of store.list<User>()) is<Entry<User>>()(entry, true);
  for await (const change of store.watch<User>()) {
    is<Change<User>>()(change, true);
    if (change.kind === "put") is<User | undefined>()(change.value, true);
    // @ts-expect-error -- a delete has no value
    if (change.kind === "delete") is<never>()(change.value, true);
  }
  // @ts-expect-error -- unknown option
  await store.get("k", { ttl: 1 });
}

test("error codes are a closed union", (t) => {
  const code: ClientErrorCode = new ClientError("behind", "text").code;
  const status: number | undefined = new ClientError("behind", "text", { status: 503 }).status;
  // @ts-expect-error -- unknown code
  const wrong = new ClientError("nonsense", "text");
  t.deepEqual([code, status, wrong.mayBeStored], ["behind", 503, false]);
});
