/** A cursor never means another position, whichever process gets it and however a client stores it. */
import test from "ava";
import { Cursors } from "../../../lib/api/commands/cursors.ts";
import { startQuietPair, startTestNode } from "../../support/nodes.ts";
import { testInModes } from "./modes.ts";
import { connectLines } from "./resp-client.ts";

const NAMES = Array.from({ length: 200 }, (_, at) => at);
const PAIRS = NAMES.map((name) => `${name} ${name}`).join(" ");
const SCANS = { SCAN: `MSET ${PAIRS}`, "HSCAN k": `HSET k ${PAIRS}`, "SSCAN k": `SADD k ${PAIRS}`, "ZSCAN k": `ZADD k ${PAIRS}` };

for (const [scan, fill] of Object.entries(SCANS)) {
  test(`${scan} starts again with a cursor from an earlier start, with or without the data`, async (t) => {
    const first = await startTestNode(t);
    const before = await connectLines(t, first.port);
    await before(fill);
    const [cursor] = /\d+/.exec(await before(`${scan} 0`))!;
    t.regex(await before(`${scan} ${cursor}`), /^\[\$[1-9]/);
    await first.stop();
    const after = await connectLines(t, (await startTestNode(t, { port: first.port })).port);
    t.is(await after(`${scan} ${cursor}`), "[$0 []]");
    await after(fill);
    await after(`${scan} 0 COUNT 150`);
    t.is(pageOf(await after(`${scan} ${cursor}`)), pageOf(await after(`${scan} 0`)));
    t.is(await after(`${scan} 1x`), "-ERR invalid cursor");
  });
}

function pageOf(reply: string): string {
  return reply.replace(/^\[\$\d+/, "");
}

testInModes("an unknown cursor starts again only where one node runs all scans", async (t, { port }, mode) => {
  const send = await connectLines(t, port);
  await send("SADD k m");
  const refused = /^-ERR invalid cursor: /;
  t.regex(await send("SCAN 12345"), mode === "on a ring" ? refused : /^\[\$0 \[\$k\]\]$/);
  t.regex(await send("SSCAN k 12345"), mode === "on a ring" ? refused : /^\[\$0 \[\$m\]\]$/);
});

test("beside a peer, an unknown cursor is refused and counted, because a pool of connections would never finish", async (t) => {
  const [node] = await startQuietPair(t);
  t.regex(await (await connectLines(t, node.port))("SCAN 12345"), /^-ERR invalid cursor: /);
  t.true(node.lines.some((line) => line.startsWith("refused SCAN, which Redis would accept: a scan's cursor")));
});

test("a cursor that waits outlasts any number of used ones, and both kinds are bounded", (t) => {
  const cursors = new Cursors();
  const [waiting, used] = [cursors.issue("waiting"), cursors.issue("used")];
  t.deepEqual([cursors.use(used), cursors.use(used)], ["used", "used"]);
  for (let page = 0; page < 25_000; page++) cursors.use(cursors.issue("k"));
  t.deepEqual([cursors.find(waiting), cursors.find(used)], ["waiting", undefined]);
  for (let page = 0; page < 20_000; page++) cursors.issue("k");
  t.is(cursors.find(waiting), undefined);
});

test("nodes issue different cursors, which survive as doubles that are printed with 14 digits", (t) => {
  const cursors = NAMES.map(() => new Cursors().issue("k"));
  t.is(new Set(cursors).size, cursors.length);
  for (const cursor of cursors) t.regex(cursor, /^[1-9]\d{0,13}$/);
});

testInModes("a scan ends although its client keeps the cursor in a signed 32-bit integer", async (t, { port }) => {
  const send = await connectLines(t, port);
  for (const [scan, fill] of Object.entries(SCANS)) {
    await send("FLUSHALL");
    await send(fill);
    let [cursor, pages] = [0n, 0];
    do cursor = BigInt.asIntN(32, BigInt(/^\[\$(\d+)/.exec(await send(`${scan} ${cursor} COUNT 50`))![1]!));
    while (cursor !== 0n && ++pages < 20);
    t.true(pages >= 3 && pages < 20, `${scan} took ${pages} pages`);
  }
  t.regex(await send("SCAN 2147483647"), /^-ERR invalid cursor: the client has cut it/);
});
