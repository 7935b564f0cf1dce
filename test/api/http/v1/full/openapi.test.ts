/** The OpenAPI document and /docs match the node's behaviour and load nothing external. */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { promisify } from "node:util";
import test from "ava";
import { ROUTES } from "../../../../../lib/api/http/routes.ts";
import type { OpenApi } from "../../../../../lib/api/http/v1/openapi/openapi.ts";
import { PROBLEM_KINDS } from "../../../../../lib/net/http/errors.ts";
import { createNode } from "../../../../../lib/server/embedded.ts";
import { send } from "../../../../support/http.ts";
import { startTestNode } from "../../../../support/nodes.ts";
import { clusterKeyFile, READ_TOKEN, tokenFile } from "../../../../support/secrets.ts";
import { temporaryFolder } from "../../../../support/teardown.ts";
import { needTool } from "../../../../torture/tools.ts";
import { including, related } from "../../../../support/explained.ts";

needTool("curl");

const run = promisify(execFile);

test("the document is OpenAPI 3.1, every reference resolves, and every parameter is accepted", async (t) => {
  const { url } = await startTestNode(t);
  const { json, text } = await send(url, "GET", "/openapi.json");
  const document = json as OpenApi;
  t.is(document.openapi, "3.1.0");
  t.deepEqual(Object.keys(document.paths).slice(0, 31), [
    "/v1/kv/{key}",
    "/v1/kv/{key}/touch",
    "/v1/kv",
    "/v1/count",
    "/v1/read",
    "/v1/batch",
    "/v1/each",
    "/v1/export",
    "/v1/import",
    "/v1/kv/{key}/increment",
    "/v1/collections/{key}",
    "/v1/conflicts",
    "/v1/why/{key}",
    "/v1/locks/{key}",
    "/v1/watch",
    "/v1/changes",
    "/v1/events",
    "/v1/cluster",
    "/v1/members",
    "/v1/may-stop",
    "/v1/synced",
    "/v1/members/leave",
    "/v1/members/forget",
    "/v1/preview",
    "/v1/primary",
    "/v1/ring",
    "/v1/ring/routes",
    "/v1/ring/copies",
    "/v1/ring/lost",
    "/openapi.json",
    "/docs",
  ]);
  const rows = ROUTES.filter(({ path }) => !path.startsWith("/peer") && path !== "/key/{key}").map(
    ({ method, path }) => `${method} ${path}`,
  );
  const undescribed = rows.filter((row) => {
    const [method = "", path = ""] = row.split(" ");
    return document.paths[path]?.[method.toLowerCase()] === undefined;
  });
  t.deepEqual(undescribed, ["GET /key", "DELETE /key"], "these only report a missing key");
  for (const [, name] of text.matchAll(/"\$ref":"#\/components\/schemas\/(\w+)"/g)) t.truthy(document.components.schemas[name!], name);
  const ids = Object.values(document.paths).flatMap((methods) => Object.values(methods).map(({ operationId }) => operationId));
  t.is(new Set(ids).size, ids.length);
  for (const [path, methods] of Object.entries(document.paths)) {
    for (const [method, { parameters, responses }] of Object.entries(methods)) {
      const { content } = responses["default"]!;
      t.truthy(content);
      const needed = parameters.filter(({ required }) => required).map(({ name }) => name);
      for (const parameter of parameters) {
        t.regex(parameter.description ?? "", /\w/, `${method} ${path} ${parameter.name}`);
        if (parameter.in !== "query" || content?.["application/problem+json"] === undefined) continue;
        const wrong = await send(
          url,
          method.toUpperCase(),
          `${path.replace("{key}", "k")}?${parameter.name}=${encodeURIComponent("\u{1f642}")}&nobody=1`,
        );
        t.not(wrong.json.field, undefined);
        t.true(["nobody", parameter.name, ...needed].includes(wrong.json.field), wrong.text);
        t.false(wrong.text.includes(`"\\"${parameter.name}\\" is unknown"`), wrong.text);
      }
    }
  }
});

test("the document states access rights, the base path, and optional bodies", async (t) => {
  const { url } = await startTestNode(t);
  const open = (await send(url, "GET", "/openapi.json")).json as OpenApi;
  t.deepEqual(open.servers, [{ url: "/" }]);
  t.like(open.components.securitySchemes, { token: { type: "http", scheme: "bearer" } });
  t.deepEqual(open.paths["/v1/read"]!["post"]!.security, [{}, { token: ["ro"] }], "this node requires no token");
  t.is(open.paths["/v1/kv/{key}/increment"]!["post"]!.requestBody?.required, false);
  t.is(open.paths["/v1/batch"]!["post"]!.requestBody?.required, true);

  const guarded = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const { json } = await send(guarded.url, "GET", "/openapi.json", { headers: { authorization: `Bearer ${READ_TOKEN}` } });
  t.deepEqual((json as OpenApi).paths["/v1/kv/{key}"]!["put"]!.security, [{ token: ["rw"] }]);

  const mounted = await createNode({ memory: true, address: "http://localhost:3000/kv", log: { silent: true } });
  t.teardown(() => mounted.stop());
  const within = (await (await mounted.fetch(new Request("http://inside/kv/openapi.json"))).json()) as OpenApi;
  t.deepEqual(within.servers, [{ url: "/kv" }]);
  t.true(...including(await (await mounted.fetch(new Request("http://inside/kv/docs"))).text(), 'href="openapi.json"'));
});

test("the examples work as written", async (t) => {
  const folder = await temporaryFolder(t);
  const { url, port } = await startTestNode(t, { folder });
  const document = (await send(url, "GET", "/openapi.json")).json as OpenApi;
  const examples = Object.values(document.paths).flatMap((methods) => Object.values(methods).map((route) => route["x-example"]));
  await send(url, "PUT", "/v1/kv/hello", { body: "1" });
  // Skip the examples that need the built client, a peer, a primary or partitions.
  const needsMore = /\/client\.|\/repair|\/synced|name=node3|\/join|\/may-stop|\/primary|\/v1\/ring/;
  for (const example of examples.filter((line) => !needsMore.test(line))) {
    const seconds = example.includes("curl -N") ? 1 : 60;
    const quiet = `curl -s -m ${seconds} -o /dev/null -w '%{http_code}' `;
    const line = example.replaceAll("localhost:8001", `localhost:${port}`).replace("curl ", quiet);
    const { stdout } = await run("sh", ["-c", `${line} || true`]);
    t.is(stdout, example.includes("/touch") ? "404" : /\/scrub|\/compact/.test(example) ? "202" : "200", example);
  }
});

test("/docs lists every route and problem kind, without scripts or external resources", async (t) => {
  const { url } = await startTestNode(t);
  const { headers, text, status } = await send(url, "GET", "/docs");
  t.is(status, 200);
  const style = /<style>([\s\S]*?)<\/style>/.exec(text)![1]!;
  const policy = headers["content-security-policy"] as string;
  t.true(...related(policy, "startsWith", "default-src 'none'; style-src 'sha256-"));
  t.true(...including(policy, createHash("sha256").update(style).digest("base64")));
  t.notRegex(text, /<script|<link|<img|\son\w+=|style=|(?:src|href)="?https?:/i);
  for (const kind of Object.keys(PROBLEM_KINDS)) t.true(text.includes(`id="${kind}"`), kind);
  const ids = new Set(Array.from(text.matchAll(/\sid="([^"]+)"/g), ([, id]) => id));
  for (const [, id] of text.matchAll(/href="#([^"]+)"/g)) t.true(ids.has(id), id);
});
