/** A consumer group through the kill of a primary that voters have chosen, with real processes. */
import test from "ava";
import { formatOf } from "../../../../lib/storage/folder.ts";
import { connectLines, type SendLine } from "../../../api/redis/resp-client.ts";
import { createProcessCluster, primaryOf } from "../../../support/process-clusters.ts";
import { waitFor } from "../../../support/wait.ts";

const RECORDS = 300;

const idsIn = (reply: string): string[] => reply.match(/(?<=\[\$)\d+-0/g) ?? [];

test.serial("each record goes to one consumer, and pending records survive a failover", async (t) => {
  const { nodes } = await createProcessCluster(t, { count: 3 });
  const extra = [`--voters=${nodes.map(({ name }) => name).join()}`];
  await Promise.all(nodes.map((node) => node.start({ extra })));
  const allCount = async () => (await nodes[0]!.status())?.primary?.voters?.members.every(({ state }) => state === "counts");
  await waitFor("all voters to count", allCount, { nodes });
  const first = await primaryOf(nodes);
  const others = nodes.filter((node) => node !== first);
  const clients = await Promise.all([...others, ...others].map(({ port }) => connectLines(t, port)));
  const send = clients[0]!;
  t.is(await send("XGROUP CREATE s g 0 MKSTREAM"), "+OK");
  await Promise.all(Array.from({ length: RECORDS }, (_, at) => send(`XADD s ${at + 1} f v`)));

  const owners = new Map<string, string>();
  const [acknowledged, inDoubt] = [new Set<string>(), new Set<string>()];
  let killed: Promise<unknown> | undefined;
  // Every third record stays pending. A reply that the kill has cut off leaves its outcome open.
  const consume = async (client: SendLine, at: number): Promise<void> => {
    for (let reply = ""; reply !== "nil *";) {
      reply = await client(`XREADGROUP GROUP g c${at} COUNT 2 STREAMS s >`);
      t.regex(reply, /^\[|^nil|^-(?:UNKNOWN|CLUSTERDOWN|UNAVAILABLE|TRYAGAIN)/);
      for (const id of idsIn(reply)) {
        t.false(owners.has(id), `${id} was delivered twice`);
        owners.set(id, `c${at}`);
        if (parseInt(id) % 3 !== 0) ((await client(`XACK s g ${id}`)) === ":1" ? acknowledged : inDoubt).add(id);
      }
      if (owners.size > RECORDS / 3) killed ??= first.end("SIGKILL");
    }
  };
  await Promise.all(clients.map(consume));
  await killed;
  await primaryOf(others);

  const rows = (await send(`XPENDING s g - + ${RECORDS}`)).matchAll(/\[\$(\d+-0) \$(c\d)/g);
  const pending = new Map(Array.from(rows, ([, id, owner]) => [id!, owner!]));
  for (const id of Array.from({ length: RECORDS }, (_, at) => `${at + 1}-0`).filter((one) => !inDoubt.has(one))) {
    t.is(pending.has(id), !acknowledged.has(id), id);
    if (pending.has(id) && owners.has(id)) t.is(pending.get(id), owners.get(id), id);
  }
  t.deepEqual(idsIn(await send(`XAUTOCLAIM s g heir 0 0 COUNT ${RECORDS}`)).slice(1), [...pending.keys()]);
  t.regex(await send("XPENDING s g"), new RegExp(`^\\[:${pending.size} .* \\[\\[\\$heir \\$${pending.size}]]]$`));
  t.is(await formatOf(others[0]!.options.folder!), 52);
});
