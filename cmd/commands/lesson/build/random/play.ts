/** The last check of steps 3 and 5: plays a random plan, judges all keys by the ledger, and shrinks a plan that fails. */
import { reduce } from "../../../../../lib/sim/shrink.ts";
import { PING_MS } from "../cluster.ts";
import { deletionOf, fieldIn, HASH, readOf } from "../http.ts";
import { carriesData, type Link, type Message } from "../network.ts";
import { untilCalm, untilNoticed } from "../pings.ts";
import type { Program } from "../program.ts";
import { Mistake, seenText, type Scene } from "../scene.ts";
import { PUSHED, type Check } from "../steps/check.ts";
import { Ledger } from "./ledger.ts";
import { planOfDots, planOfPairs, type Action } from "./plan.ts";

type Rules = "pairs" | "dots";

const HINTS: Readonly<Record<Rules, string>> = {
  pairs: "A pair must reach every node as long as the node that took it lives: by a push, or by the repair after a failed ping.",
  dots: "A value stays until a node that has seen it replaces or deletes it, and never returns. Compare your merge with the table.",
};

const OTHER_KEYS = "The nodes show the same for these keys. So they differ in an older key or a hidden sibling, or the hash is wrong.";

const REPEATS = 6;

class WrongKey extends Mistake {
  key = "";
}

export function randomCheck(rules: Rules): Pick<Check, "play" | "shrink"> {
  const planOf = rules === "pairs" ? planOfPairs : planOfDots;
  return {
    play: (scene, prng) => new Story(scene, rules).play(planOf(prng)),
    async shrink(prng, mistake, fails) {
      let plan: readonly Action[] = planOf(prng);
      const accept = async (rest: readonly Action[]): Promise<boolean> => {
        if (!rest.some(({ kind }) => kind === "write") || !(await fails((scene) => new Story(scene, rules).play(rest)))) return false;
        plan = rest;
        return true;
      };
      // Each attempt takes seconds, so try first what removes most: the other keys, and then each kind of fault.
      const without = async (isNeedless: (action: Action) => boolean): Promise<void> => {
        if (plan.some(isNeedless)) await accept(plan.filter((action) => !isNeedless(action)));
      };
      if (mistake instanceof WrongKey) await without((action) => "key" in action && action.key !== mistake.key);
      for (const kind of ["restart", "delay", "repeat", "cut"]) await without((action) => action.kind === kind);
      await reduce(() => plan, accept);
    },
  };
}

class Story {
  readonly #scene: Scene;
  readonly #rules: Rules;
  readonly #nodes: readonly Program[];
  readonly #ledger = new Ledger();
  readonly #keys = new Set<string>();
  /** The faults of the links, by `nameOf`. */
  readonly #faults = new Map<string, "cut" | "hold">();
  /** The messages since all nodes last agreed. An older one may carry a value whose deletion a restart has made everybody forget. */
  #sent: () => Message[];

  constructor(scene: Scene, rules: Rules) {
    this.#scene = scene;
    this.#rules = rules;
    this.#nodes = scene.cluster.nodes;
    this.#sent = scene.watch();
  }

  async play(plan: readonly Action[]): Promise<void> {
    for (const action of plan) {
      await this.#act(action);
      this.#ledger.flow((from, to) => this.#scene.design === "real" || !this.#isCut({ from: this.#nodes[from]!, to: this.#nodes[to]! }));
    }
    await this.#settle();
  }

  async #act(action: Action): Promise<void> {
    switch (action.kind) {
      case "write":
        return this.#rules === "pairs" && this.#keys.has(action.key) ? this.#overwrite(action) : this.#change(action, action.value);
      case "delete":
        return this.#change(action, undefined);
      case "cut":
        return this.#cut(action.node, action.peers);
      case "delay":
        return this.#delay(this.#nodes[action.node]!);
      case "restart":
        return this.#restart(action.node);
      case "repeat":
        return this.#repeat();
      case "heal":
        return this.#heal();
      case "pause":
        this.#scene.story.push("A round of pings passes.");
        return this.#scene.pause(PING_MS);
      case "settle":
        return this.#settle();
    }
  }

  async #change({ node: at, key }: { readonly node: number; readonly key: string }, value: string | undefined): Promise<void> {
    const scene = this.#scene;
    const node = this.#nodes[at]!;
    const shown = fieldIn(await scene.send(node, readOf(key)), "value");
    this.#keys.add(key);
    this.#ledger.change(at, key, value, shown);
    if (value !== undefined) await scene.put(node, key, value);
    // A push may bring or remove the key just now, so both 200 and 404 are right.
    else scene.story.push(`${node.name}: DELETE ${readOf(key).path}: ${(await scene.send(node, deletionOf(key))).status}`);
  }

  /** Without dots, any older message that is still on its way could undo it. */
  async #overwrite(action: Extract<Action, { kind: "write" }>): Promise<void> {
    await this.#settle({ isTold: false });
    await untilCalm(this.#scene);
    await this.#change(action, action.value);
    await this.#scene.spreads(action.key, action.value, PUSHED);
    await this.#settle({ isTold: false });
  }

  #cut(at: number, peers: readonly number[]): void {
    const node = this.#nodes[at]!;
    const others = peers.map((peer) => this.#nodes[peer]!);
    for (const other of others) this.#faults.set(nameOf({ from: node, to: other }), "cut").set(nameOf({ from: other, to: node }), "cut");
    this.#applyFaults(`${node.name} is cut off from ${others.map(({ name }) => name).join(" and ")}.`);
  }

  #delay(node: Program): void {
    for (const link of this.#scene.network.links) if (link.from === node && !this.#isCut(link)) this.#faults.set(nameOf(link), "hold");
    this.#applyFaults(`The pushes and repairs of ${node.name} are delayed.`);
  }

  #applyFaults(line: string): void {
    this.#scene.setRule((message) => {
      const fault = this.#faults.get(nameOf(message)) ?? "pass";
      return fault === "hold" && !carriesData(message) ? "pass" : fault;
    }, line);
  }

  #isCut(link: Link): boolean {
    return this.#faults.get(nameOf(link)) === "cut";
  }

  async #restart(at: number): Promise<void> {
    const node = this.#nodes[at]!;
    await this.#scene.kill(node);
    this.#ledger.restart(at);
    await untilNoticed(this.#scene, ({ to }) => to === node);
    await this.#scene.restart(node);
  }

  async #repeat(): Promise<void> {
    const pushes = this.#sent().filter((message) => carriesData(message) && message.state === "answered" && !message.isRepeat);
    // A real node's long polls would keep the checker waiting.
    const some = pushes
      .filter(({ request }) => request.headers?.["prefer"] === undefined)
      .slice(-REPEATS)
      .reverse();
    if (some.length === 0) return;
    for (const push of some) await this.#scene.repeat(push);
    this.#scene.story.push("The last pushes arrive once more, the newest first.");
  }

  async #heal(): Promise<void> {
    if (this.#faults.size === 0) return;
    await untilNoticed(this.#scene, (link) => this.#isCut(link));
    this.#faults.clear();
    this.#scene.heal();
  }

  async #settle({ isTold } = { isTold: true }): Promise<void> {
    const scene = this.#scene;
    await this.#heal();
    this.#ledger.flow(() => true);
    const isQuiet = (): boolean => scene.design === "real" || !this.#sent().some((one) => carriesData(one) && one.state === "sent");
    let agreedMs = Infinity;
    // Nodes with one hash repair nothing more, so a wrong value need not be waited out.
    await scene.until(async () => {
      const isEqual = isQuiet() && (await this.#haveOneHash());
      agreedMs = isEqual ? Math.min(agreedMs, performance.now()) : Infinity;
      return isEqual && ((await this.#findWrongKey()) === undefined || performance.now() - agreedMs > scene.options.waitMs / 4);
    });
    const wrong = await this.#findWrongKey();
    if (wrong !== undefined) throw wrong;
    await scene.agree(HASH, OTHER_KEYS);
    for (const key of this.#keys) this.#ledger.settle(key, fieldIn(await scene.send(this.#nodes[0]!, readOf(key)), "value"));
    this.#sent = scene.watch();
    if (isTold) scene.story.push("All nodes agree.");
  }

  async #haveOneHash(): Promise<boolean> {
    const answers = await Promise.all(this.#nodes.map((node) => this.#scene.send(node, HASH)));
    return new Set(answers.map((answer) => fieldIn(answer, "hash"))).size === 1;
  }

  async #findWrongKey(): Promise<WrongKey | undefined> {
    for (const key of this.#keys) {
      const answers = await Promise.all(this.#nodes.map((node) => this.#scene.send(node, readOf(key))));
      const values = answers.map((answer) => (answer.status === 404 ? undefined : (fieldIn(answer, "value") ?? null)));
      const allowed = this.#ledger.allowed(key);
      if (allowed.some((one) => values.every((value) => value === one))) continue;
      const mistake = new WrongKey({
        last: `In the end, all nodes: GET ${readOf(key).path}`,
        expected: `${allowed.map((one) => (one === undefined ? "404" : JSON.stringify(one))).join(" or ")}, the same on all nodes`,
        seen: answers.map((answer, at) => `${this.#nodes[at]!.name}: ${seenText(answer)}`).join("\n"),
        hint: HINTS[this.#rules],
      });
      mistake.key = key;
      return mistake;
    }
    return undefined;
  }
}

function nameOf({ from, to }: Link): string {
  return `${from.name} ${to.name}`;
}
