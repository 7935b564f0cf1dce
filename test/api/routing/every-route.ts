/** One walk through all key routes, for comparing a node that routes keys with one that stores them. */
import { send, type TestResponse } from "../../support/http.ts";

/** Uses every route on keys that start with `p`. Returns the responses without what differs between any two nodes. */
export async function useEveryRoute(url: string, p: string): Promise<string[]> {
  const log: string[] = [];
  const call = async (method: string, path: string, body?: string, headers: Record<string, string> = {}): Promise<TestResponse> => {
    const response = await send(url, method, path, { body, headers: { "content-type": "application/json", ...headers } });
    const text = response.text
      .replace(/"(token|etag|dot|node|time|name|address|because)":"(?:[^"\\]|\\.)*"/g, "$1")
      .replace(/"(expiresIn|ttl)":[\d.]+/g, "$1")
      .replace(/"(replaced|by|writes)":\["[^\]]*\]/g, "$1");
    log.push(`${method} ${path.replace(/token=.*/, "")}: ${response.status} ${text}`);
    return response;
  };
  const key = `/v1/kv/${p}a`;
  await call("GET", key);
  const first = await call("PUT", key, "1", { "if-none-match": "*" });
  await call("PUT", key, "2", { "if-none-match": "*" });
  await call("GET", key, undefined, { "if-none-match": first.headers.etag! });
  await call("PUT", key, "3", { "if-match": first.headers.etag! });
  await call("DELETE", key, undefined, { "if-match": first.headers.etag! });
  await call("PUT", key, "4", { "concord-token": first.json.token });
  for (const query of ["", "?siblings", "?r=2", `?token=${first.json.token}`, "?token=AAAA"]) await call("GET", key + query);
  await call("HEAD", key);
  await call("GET", `/v1/why/${p}a`);
  await call("GET", `/v1/conflicts?prefix=${p}`);
  await call("PUT", key, "5", { "concord-token": (await call("HEAD", `${key}?siblings`)).headers["concord-token"] as string });
  await call("PUT", `/v1/kv/${p}b`, "1");
  await call("PUT", `/v1/kv/${p}b?w=2`, "1");
  await call("PUT", `/v1/kv/${p}b`, "{");
  await call("POST", `/v1/kv/${p}n/increment`, '{"by":5}');
  await call("POST", `/v1/kv/${p}n/touch?ttl=1000`);
  await call("POST", `/v1/kv/${p}none/touch?ttl=1000`);
  await call("DELETE", `/v1/kv/${p}none`, undefined, { "if-match": "*" });
  for (let i = 0; i < 2; i++) {
    const operations = [
      { op: "increment", key: `${p}n` },
      { op: "put", key: `${p}d/e`, value: [1], ifNoneMatch: "*" },
    ];
    await call("POST", "/v1/batch", JSON.stringify({ operations }));
  }
  await call("POST", "/v1/read", JSON.stringify({ keys: [`${p}n`, `${p}none`, `${p}a`], siblings: true }));
  for (let i = 0; i < 2; i++) await call("POST", "/key", `{"${p}k":"v"}`);
  for (const method of ["GET", "DELETE", "GET", "DELETE"]) await call(method, `/key/${p}k`);
  await call("POST", "/store", `{"key":"${p}s","value":{"a":1}}`);
  for (const method of ["GET", "DELETE", "GET"]) await call(method, `/store/key?key=${p}s`);
  await call("POST", "/store", JSON.stringify(Array.from({ length: 300 }, (_, i) => ({ key: `${p}m/${i}`, value: i }))));
  for (const query of ["separator=/", "limit=3&values=true", "reverse&limit=2"]) await call("GET", `/v1/kv?prefix=${p}&${query}`);
  await call("GET", "/store");
  const exported = await call("GET", `/v1/export?prefix=${p}`);
  await call("DELETE", `/v1/kv?prefix=${p}`);
  await call("GET", `/v1/count?prefix=${p}`);
  for (const query of ["?dryRun", "", "?onlyNew"]) await call("POST", `/v1/import${query}`, `${exported.text}{"key":"${p}bad"}`);
  await call("GET", `/v1/export?prefix=${p}`);
  await call("GET", "/v1/count");
  return log;
}
