/** Paged listings with folders, bounds and both directions, compared with a simple scan of all keys. */
import test from "ava";
import * as fc from "fast-check";
import type { KvRangeOptions } from "../../../lib/core/interface/kv.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode } from "../../support/driven-nodes.ts";
import { holds } from "../../support/property.ts";
import { compared } from "../../support/explained.ts";

const text = fc.array(fc.constantFrom("a", "b", "/", "é", "\u{1f642}"), { minLength: 1, maxLength: 5 }).map((parts) => parts.join(""));
const maybe = <T>(of: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> => fc.option(of, { nil: undefined });

const asked = fc.record({
  prefix: fc.oneof(fc.constant(""), text),
  start: maybe(text),
  end: maybe(text),
  reverse: fc.boolean(),
  separator: maybe(fc.constantFrom("/", "a/", "é", ["b", "/"])),
  limit: fc.integer({ min: 1, max: 6 }),
  bytesMax: fc.constantFrom(1, 20, 1_000),
});

const bytesOf = (key: string): string => Buffer.from(key).toString("latin1");

/** Each key or folder once, in listing order. */
function expected(keys: readonly string[], { prefix = "", start = "", end, reverse, separator }: KvRangeOptions): string[] {
  const inside = keys
    .filter((key) => key.startsWith(prefix) && bytesOf(key) >= bytesOf(start) && (end === undefined || bytesOf(key) < bytesOf(end)))
    .sort((a, b) => (bytesOf(a) < bytesOf(b) ? -1 : 1));
  const names = (reverse === true ? inside.reverse() : inside).map((key) => {
    const ends = [separator ?? []].flat().flatMap((mark) => {
      const at = key.indexOf(mark, prefix.length);
      return at < 0 ? [] : [at + mark.length];
    });
    return ends.length === 0 ? `key ${key}` : `folder ${key.slice(0, Math.min(...ends))}`;
  });
  return [...new Set(names)];
}

test("pages contain every key and folder once and in order, for any options", async (t) => {
  await holds(
    t,
    fc.asyncProperty(
      fc.uniqueArray(text, { maxLength: 40 }),
      fc.uniqueArray(text, { maxLength: 15 }),
      fc.array(asked, { minLength: 8, maxLength: 8 }),
      async (keys, passing, queries) => {
        const clock = createClock();
        const { kv } = await createDrivenNode("a", { clock });
        const value = Buffer.from("1");
        if (keys.length > 0) await kv.write(keys.map((key) => ({ key, value })));
        t.deepEqual(kv.count({ prefix: "a" }), { count: keys.filter((key) => key.startsWith("a")).length, next: undefined });
        const expiring = passing.filter((key) => !keys.includes(key));
        if (expiring.length > 0) await kv.write(expiring.map((key) => ({ key, value, ttlMs: 1_000 })));
        clock.advance(1_001);
        for (const query of queries) {
          const [found, foldersInOrder]: [string[], string[]] = [[], []];
          let after: string | undefined;
          let pages = 0;
          do {
            const page = kv.list(after === undefined ? query : { ...query, after });
            t.true(...compared(page.entries.length + (page.folders?.length ?? 0), "<=", query.limit));
            t.is(page.folders === undefined, query.separator === undefined);
            found.push(...page.entries.map(({ key }) => `key ${key}`));
            foldersInOrder.push(...(page.folders ?? []).map((folder) => `folder ${folder}`));
            after = page.cursor;
            if (++pages > 200) return t.fail(`no end of ${JSON.stringify(query)}`);
          } while (after !== undefined);
          const all = expected(keys, query);
          t.deepEqual(
            [found, foldersInOrder],
            [all.filter((name) => name.startsWith("key")), all.filter((name) => name.startsWith("folder"))],
            JSON.stringify(query),
          );
        }
      },
    ),
    { numRuns: 60 },
  );
});
