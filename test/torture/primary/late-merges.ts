/** Finds the unanswered writes that a history needs to have merged late. Only those that a reply has revealed can be found. */
import type { Call } from "../agree/linearizable.ts";

export interface Recorded extends Pick<Call, "text" | "startMs" | "end"> {
  /** When the client got the reply, or gave up. */
  readonly settledMs: number;
}

/**
 * What an unanswered write may do. `prompt`: it runs as any other call while its client waits, or never. `whole`: it may run so at any
 * later time, which is still linearizable. `late`: it may merge later. `harmful`: that merge may undo or hide a later acknowledged change.
 */
export type Reach = "prompt" | "whole" | "late" | "harmful";

export type ReachOf = (call: Recorded) => Reach;

export interface History {
  readonly calls: readonly Recorded[];
  /** Describes a reply that no order explains, if each unanswered write has this reach. */
  findContradiction(reachOf: ReachOf): string | undefined;
}

export interface Judgement {
  /** What no late merge explains. */
  readonly contradiction: string | undefined;
  /** The history has a contradiction if any of these writes had less reach. `explains` is its first line. */
  readonly merges: readonly { readonly write: string; readonly isHarmful: boolean; readonly explains: string }[];
}

/** A request can still be on its way to the primary when its connection breaks. */
const IN_FLIGHT_MS = 250;

export function lateFromMs({ settledMs }: Recorded): number {
  return settledMs + IN_FLIGHT_MS;
}

/** With voters, no late merge excuses anything. */
export function judgeStrictly(history: History): Judgement {
  return { contradiction: history.findContradiction(() => "prompt") && history.findContradiction(() => "whole"), merges: [] };
}

export function judge(history: History): Judgement {
  if (history.findContradiction(() => "prompt") === undefined) return { contradiction: undefined, merges: [] };
  const reaches = new Map<Recorded, Reach>(history.calls.filter(({ end }) => end === undefined).map((call) => [call, "harmful"]));
  const check = (): string | undefined => history.findContradiction((call) => reaches.get(call)!);
  const contradiction = check();
  if (contradiction !== undefined) return { contradiction, merges: [] };
  const needs = new Map<Recorded, string>();
  // Harm is ruled out first, so that no write is called harmful if a harmless merge of another explains as much.
  for (const [from, to] of [
    ["harmful", "late"],
    ["late", "prompt"],
  ] as const) {
    for (const [call, reach] of reaches) {
      if (reach !== from) continue;
      reaches.set(call, to);
      const why = check();
      if (why === undefined) continue;
      reaches.set(call, from);
      needs.set(call, why.split("\n")[0]!);
    }
  }
  const merges = [...needs].map(([call, explains]) => ({ write: call.text, isHarmful: reaches.get(call) === "harmful", explains }));
  return { contradiction, merges };
}
