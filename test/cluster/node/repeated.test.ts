/** Retrying a write that too few nodes confirmed. The token from the error identifies that write, and no other. */
import test from "ava";
import type { ConcordError } from "../../../lib/core/errors.ts";
import type { KvOperation, KvValue } from "../../../lib/core/interface/kv.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode } from "../../support/driven-nodes.ts";

const put = (text: string, more: Partial<KvOperation> = {}): KvOperation => ({ key: "k", value: Buffer.from(text), ...more });
const textOf = (value: KvValue | undefined): string | undefined => (value === undefined ? undefined : Buffer.from(value.value).toString());
const absent = { kind: "absent" } as const;

/** A node that knows of a peer which never answers. */
async function alone() {
  const clock = createClock();
  const node = await createDrivenNode("a", { clock, peers: ["b"] });
  const tooFew = async (operation: KvOperation): Promise<string> => {
    const written = node.kv.write([operation], { copies: 2 });
    const refused = written.then(
      () => undefined,
      (error: unknown) => error as ConcordError,
    );
    await giveUp(node, clock);
    const error = await refused;
    if (error?.code !== "too-few-copies") throw error ?? new Error("it was not refused");
    return error.tokens![0]!;
  };
  return { ...node, tooFew };
}

async function giveUp({ node }: DrivenNode, clock: ReturnType<typeof createClock>): Promise<void> {
  await flushMicrotasks();
  clock.advance(60_000);
  node.tick();
  await flushMicrotasks();
}

test("a create or compare-and-set that reached too few nodes succeeds on retry", async (t) => {
  const { kv, tooFew } = await alone();
  const token = await tooFew(put("1", { condition: absent }));
  await t.throwsAsync(kv.write([put("1", { condition: absent })]), { code: "condition-failed" });
  const again = await tooFew(put("1", { condition: absent, token }));
  await kv.write([put("1", { condition: absent, token: again })]);
  t.deepEqual([textOf(kv.get("k")), kv.get("k")!.siblings], ["1", 1]);

  const condition = { kind: "matching", tags: [kv.get("k")!.tag] } as const;
  const second = await tooFew(put("2", { condition }));
  await kv.write([put("2", { condition, token: second })]);
  t.is(textOf(kv.get("k")), "2");
});

test("another client's write, or a value that was only read, is not mistaken for the retried write", async (t) => {
  const { kv, tooFew } = await alone();
  const token = await tooFew(put("1", { condition: absent }));
  const read = kv.get("k")!.token;
  await t.throwsAsync(kv.write([put("1", { condition: absent, token: read })]), { code: "condition-failed" });
  await kv.write([put('"other"')]);
  await t.throwsAsync(kv.write([put("1", { condition: absent, token })]), { code: "condition-failed" });
  t.is(textOf(kv.get("k")), '"other"');
});

test("the retry of a compare-and-set succeeds beside the value that it has spared, and spares it again", async (t) => {
  const { kv, tooFew } = await alone();
  await kv.write([put("1"), put("2", { beside: true })]);
  const condition = { kind: "matching", tags: [kv.get("k")!.tag] } as const;
  const token = await tooFew(put("3", { condition }));
  await kv.write([put("3", { condition, token })]);
  t.deepEqual(kv.siblings("k").map(textOf), ["3", "1"]);
});
