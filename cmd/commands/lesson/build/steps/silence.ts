/** The rules for a push to a peer that never answers. They hold for writes and for deletions. */
import { TIMEOUT_MS } from "../cluster.ts";
import { PING } from "../http.ts";
import { carriesData, type Message } from "../network.ts";
import { Mistake, type Scene } from "../scene.ts";
import { pushesIn } from "./check.ts";

/** A node that waits for its peers is slow every time. A busy machine rarely is, and then also for a ping. */
const TRIES = 3;
const SLOW_SHARE_OF_WAIT = 1 / 30;

/** `change` is called with 0, 1 and perhaps 2. It changes one key at the first node. The pushes arrive in the end. */
export async function checkSilentPeers(scene: Scene, change: (at: number) => Promise<unknown>): Promise<void> {
  const [writer, ...peers] = scene.nodes;
  const sent = scene.watch();
  const startMs = performance.now();
  // With dots, a repair would look like a push.
  scene.setRule((message) => (carriesData(message) || scene.design === "dots" ? "hold" : "pass"), "Pushes get no answer.");
  const changes = await changeAtOnce(scene, change);
  const answeredMs = performance.now();
  const pushes = (): Message[] =>
    peers.flatMap((peer) =>
      pushesIn(sent())
        .filter(({ from, to }) => from === writer && to === peer)
        .slice(0, changes),
    );

  const apart = "Send each push by itself, at once. It must wait neither for another peer nor for an earlier push.";
  await scene.awaits(() => pushes().length === 2 * changes, "a push of each change to each peer", apart);
  const late = pushes().find(({ atMs }) => atMs - answeredMs > 0.75 * TIMEOUT_MS);
  scene.forbid(late, "this push at once", apart);

  const hint = "Give up on a request after --timeout seconds, and close its connection.";
  const haveEnded = (): boolean => pushes().every(({ gaveUpMs }) => gaveUpMs !== undefined);
  await scene.awaits(haveEnded, "the end of these pushes", hint, TIMEOUT_MS + Math.round(scene.options.waitMs / 3));
  const tookMs = Math.round(Math.max(...pushes().map(({ gaveUpMs }) => gaveUpMs!)) - startMs);
  const expected = `after ${TIMEOUT_MS / 1_000} s`;
  if (tookMs < 0.75 * TIMEOUT_MS) throw new Mistake({ last: `${writer.name} gives up`, expected, seen: `after ${tookMs} ms`, hint });
  scene.heal();
}

/** Resolves with the number of changes, which is at least two. */
async function changeAtOnce(scene: Scene, change: (at: number) => Promise<unknown>): Promise<number> {
  let fastestMs = Infinity;
  for (let at = 0; at < TRIES; at++) {
    fastestMs = Math.min(fastestMs, await timed(() => change(at)));
    const pingMs = await timed(() => scene.send(scene.nodes[0], PING));
    if (at > 0 && fastestMs < Math.max(SLOW_SHARE_OF_WAIT * scene.options.waitMs, 3 * pingMs)) return at + 1;
  }
  const hint = "Do not let the client wait for the peers. Answer first, and push in the background.";
  throw new Mistake({ last: "Each of these requests", expected: "an answer at once", seen: `one after ${Math.round(fastestMs)} ms`, hint });
}

async function timed(action: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await action();
  return performance.now() - startMs;
}
