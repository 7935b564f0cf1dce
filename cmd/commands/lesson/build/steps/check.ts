/** What a check is, and the parts that several steps use. */
import type { Prng } from "../../../../../lib/sim/prng.ts";
import type { Design } from "../cluster.ts";
import { fieldIn, HASH, requestText } from "../http.ts";
import { carriesData, is, isOn, type Message } from "../network.ts";
import type { Program } from "../program.ts";
import { DELETION_PUSHED, Mistake, PUSHED, seenText, type Scene } from "../scene.ts";

export type Play = (scene: Scene) => Promise<unknown>;

export interface Check {
  /** For --only and --json. */
  readonly name: string;
  readonly goal: string;
  /** The designs for which its rule holds. Default: all. */
  readonly designs?: readonly Design[];
  /** A run of this step leaves the check out, because one of its own covers it. */
  readonly replacedIn?: number;
  play(scene: Scene, prng: Prng): Promise<unknown>;
  /** After a failure, looks for a shorter story. `fails` plays one on new nodes. */
  shrink?(prng: Prng, mistake: Mistake, fails: (play: Play) => Promise<boolean>): Promise<void>;
}

/** For checks that depend on a cut, or that read the messages. */
export const STUDENTS: readonly Design[] = ["pairs", "dots"];

/** How long a request that must not be sent is waited for. */
export const QUIET_MS = 300;

export { DELETION_PUSHED, PUSHED };
export const SAME_HASH =
  'GET /store/hash answers {"hash":"…"}. Equal pairs must give one hash, in any order: sort them first. ' +
  "The function must give the same result in every process, as SHA-256 does and a language's own hash() may not.";

/** Values and keys that a careless encoding changes or drops. */
export function awkwardPairs(scene: Scene): [key: string, value: unknown][] {
  const key = scene.newKey();
  return [
    [`${key} a&b=c+d`, null],
    [`${key}/é%41?#😀`, { list: [0, false, "", -1.5], text: 'a "b"\n\\é' }],
  ];
}

/** Resolves with a new key that all nodes have. */
export async function shared(scene: Scene, value: unknown, writer = scene.nodes[0]): Promise<string> {
  const key = scene.newKey();
  await scene.put(writer, key, value);
  await scene.spreads(key, value, PUSHED);
  return key;
}

/** With dots every ping can start a repair, which would hide a missing push. */
export function holdRepairs(scene: Scene): void {
  if (scene.design !== "dots") return;
  scene.setRule((message) => (carriesData(message) ? "pass" : "hold"), "Pings are delayed, so that only pushes arrive.");
}

/** Leaves out repairs, which follow a comparison. On a busy machine a ping can time out, and cause one at any time. */
export function pushesIn(messages: readonly Message[]): Message[] {
  const comparisons = messages.filter(({ request, answer }) => is(request, HASH) && answer !== undefined);
  return messages.filter((message) => carriesData(message) && !comparisons.some((one) => isOn(one)(message) && one.atMs < message.atMs));
}

export async function hashAt(scene: Scene, node: Program): Promise<string> {
  const answer = await scene.send(node, HASH);
  const hash = fieldIn(answer, "hash");
  if (answer.status === 200 && typeof hash === "string") return hash;
  const hint = 'GET /store/hash answers {"hash":"…"}, with the hash as a string.';
  throw new Mistake({ last: `${node.name}: ${requestText(HASH)}`, expected: '200 {"hash":"…"}', seen: seenText(answer), hint });
}

/** The node's hash must be none of these. It is returned. */
export async function newHashAt(scene: Scene, node: Program, others: readonly string[], hint: string): Promise<string> {
  const hash = await hashAt(scene, node);
  if (!others.includes(hash)) return hash;
  const seen = `${hash}, which other data has had too`;
  throw new Mistake({ last: `${node.name}: ${requestText(HASH)}`, expected: "a new hash", seen, hint });
}
