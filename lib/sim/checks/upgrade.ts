/**
 * A rolling upgrade. A process of the last release never rises. Like one whose own upgrade was not complete, it lists processes as upgraded.
 *
 *   level-early   no node records the new cluster level while the latest process of a member is old
 */
import type { Replica } from "../../cluster/replica/replica.ts";
import type { Output } from "../../core/interface/output.ts";
import { LEVEL } from "../../core/wire/extras.ts";
import type { Events } from "../events.ts";
import { intercept } from "../intercept.ts";
import type { Plan } from "../plan.ts";

interface World {
  readonly plan: Plan;
  readonly events: Events;
  fail(check: string, detail: string): void;
}

export class Upgrade {
  /** The nodes whose folders have the new level. */
  readonly risen = new Set<string>();
  /** The members whose latest process plays the last release. */
  readonly old = new Set<string>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  optionsOf(name: string): { readonly isLevelBehind: boolean } {
    return { isLevelBehind: this.#upgradedMsOf(name) !== undefined && !this.risen.has(name) };
  }

  watch(name: string, { members: { level } }: Replica): void {
    this.old.delete(name);
    if (this.#world.events.nowMs >= (this.#upgradedMsOf(name) ?? 0)) return;
    this.old.add(name);
    for (const method of ["onTick", "onMessage"] as const) intercept(level, method, () => undefined);
    intercept(level, "withLevel", (proceed) => proceed().map(withLastLevel));
  }

  onSaved(name: string): void {
    this.risen.add(name);
    if (this.old.size > 0) this.#world.fail("level-early", `${name} raises the level beside ${[...this.old].join(", ")}`);
  }

  #upgradedMsOf(name: string): number | undefined {
    return this.#world.plan.nodes.find((node) => node.name === name)?.upgradedMs;
  }
}

function withLastLevel(output: Output): Output {
  if (output.type !== "send" && output.type !== "reply") return output;
  return { ...output, message: { ...output.message, extras: { ...output.message.extras, level: LEVEL - 1 } } };
}
