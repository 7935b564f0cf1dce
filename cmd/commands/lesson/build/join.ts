/** Starts the three nodes, and finds out from one push which design they have. */
import type { Design } from "./cluster.ts";
import { jsonIn } from "./http.ts";
import { carriesData, isOfRealNode, isOn, isPending, type Message } from "./network.ts";
import type { Scene } from "./scene.ts";

const KEY = "first-push";

/** `lastStep`: the last step that will be checked. */
export async function join(scene: Scene, lastStep: number): Promise<void> {
  for (const node of scene.nodes) await node.kill();
  await scene.start(scene.cluster.nodes);
  const atMs = performance.now();
  scene.cluster.joined = { design: await designOf(scene, lastStep), atMs };
  scene.story.length = 0;
}

async function designOf(scene: Scene, lastStep: number): Promise<Design> {
  const [from, to] = scene.nodes;
  const sent = scene.watch();
  const pushed = (): Message | undefined => sent().find((message) => isOn({ from, to })(message) && carriesData(message));
  const isReal = (): boolean => scene.network.messages.some(isOfRealNode);
  await scene.put(from, KEY, "old");
  await scene.until(() => isReal() || (pushed() !== undefined && !isPending(pushed()!)));
  const push = pushed();
  if (isReal()) return "real";
  if (push === undefined || isPair(push)) return "pairs";
  // A node of step 5 that has a mistake should not get the hints of step 2.
  if (lastStep === 5) return "dots";
  if (!(await scene.has(to, KEY, "old"))) return "pairs";
  // Only with dots can a node tell that a repeated push is old.
  await scene.put(to, KEY, "new");
  await scene.until(() => scene.has(from, KEY, "new"));
  await scene.repeat(push);
  if (await scene.has(to, KEY, "new")) return "dots";
  await scene.replicate(to, KEY, "new");
  return "pairs";
}

function isPair({ request }: Message): boolean {
  const names = Object.keys(jsonIn(request) ?? {});
  return names.toSorted().join() === "key,value";
}
