/** HTTP responses are backward compatible: they may gain fields, but must not lose or change any. */
import test from "ava";
import { startCluster, startTestNode, until } from "../support/nodes.ts";
import { clusterKeyFile, tokenFile } from "../support/secrets.ts";
import { requestAll, hasClusterId } from "./answers.ts";
import { unintended } from "./intended-changes.ts";
import { readRecorded, releases, releasesWith } from "./releases.ts";
import { losses } from "./seen.ts";
import { compared } from "../support/explained.ts";

test("HTTP responses are compatible with those of every release", async (t) => {
  // The releases were recorded with this limit.
  const alone = await startTestNode(t, { valueBytesMax: 1024 * 1024 });
  const guarded = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const [paired, peer] = await startCluster(t, 2);
  await until("both are up", () => paired!.kv.status().peers.every((other) => other.inSync), [paired!, peer!]);
  await until("a cluster id", () => hasClusterId(paired!.url), [paired!, peer!]);
  const seen = await requestAll({ alone: alone.url, guarded: guarded.url, paired: paired!.url, peer: peer!.address });
  const lost = releases.flatMap((release) => losses(readRecorded(release, "answers.json"), seen));
  t.deepEqual(unintended(lost, "."), []);

  // Since 0.3.0, the JSON about keys gains no fields either.
  for (const release of releasesWith("modes.json")) {
    const recorded = readRecorded<typeof seen>(release, "answers.json");
    const onKeys = Object.keys(recorded).filter((request) =>
      / \/v1\/(kv|collections|read|batch|count|conflicts|watch|why)\b/.test(request),
    );
    const gained = onKeys.flatMap((request) => losses(seen[request]!.body, recorded[request]!.body, request));
    t.true(...compared(onKeys.length, ">", 30));
    t.deepEqual(
      gained.filter((difference) => difference.includes(" is missing")),
      [],
    );
  }
});

test("losses reports missing, changed, shortened and retyped fields, but not new ones", (t) => {
  const then = { status: 200, body: { list: [1, { a: "<string>" }], name: "<string>", fixed: "pong" } };
  t.deepEqual(losses(then, { status: 200, body: { list: [1, { a: "x", b: 1 }], name: "y", fixed: "pong", more: 1 }, headers: {} }), []);
  const cases: [now: object, place: string][] = [
    [{ ...then, status: 201 }, ".status is 201"],
    [{ status: 200 }, ".body is missing"],
    [{ ...then, body: { ...then.body, fixed: "ping" } }, ".body.fixed is"],
    [{ ...then, body: { ...then.body, name: 5 } }, ".body.name is 5"],
    [{ ...then, body: { ...then.body, list: [1] } }, ".body.list is"],
    [{ ...then, body: { ...then.body, list: [1, {}] } }, ".body.list[1].a is missing"],
  ];
  for (const [now, place] of cases) {
    const [first = "", ...others] = losses(then, now);
    t.true(first.startsWith(place), first);
    t.deepEqual(others, []);
  }
});
