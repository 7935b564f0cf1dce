/** A cursor never means another position, whichever process gets it and however a client stores it. */
import test from "ava";
import { createCursors } from "../../../lib/api/commands/cursors.ts";
import { startTestNode } from "../../support/nodes.ts";
import { connectLines } from "./resp-client.ts";

const NAMES = Array.from({ length: 200 }, (_, at) => at);
const PAIRS = NAMES.map((name) => `${name} ${name}`).join(" ");
const SCANS = { SCAN: `MSET ${PAIRS}`, "HSCAN k": `HSET k ${PAIRS}`, "SSCAN k": `SADD k ${PAIRS}`, "ZSCAN k": `ZADD k ${PAIRS}` };

for (const [scan, fill] of Object.entries(SCANS)) {
  test(`${scan} refuses a cursor from an earlier start, with or without the data`, async (t) => {
    const first = await startTestNode(t);
    const before = await connectLines(t, first.port);
    await before(fill);
    const [cursor] = /\d+/.exec(await before(`${scan} 0`))!;
    t.regex(await before(`${scan} ${cursor}`), /^\[\$[1-9]/);
    await first.stop();
    const after = await connectLines(t, (await startTestNode(t, { port: first.port })).port);
    t.regex(await after(`${scan} ${cursor}`), /^-ERR invalid cursor/);
    await after(fill);
    await after(`${scan} 0 COUNT 150`);
    t.regex(await after(`${scan} ${cursor}`), /^-ERR invalid cursor/);
  });
}

test("nodes issue different cursors, which survive as doubles that are printed with 14 digits", (t) => {
  const cursors = NAMES.map(() => createCursors().issue("k"));
  t.is(new Set(cursors).size, cursors.length);
  for (const cursor of cursors) t.regex(cursor, /^[1-9]\d{0,13}$/);
});
