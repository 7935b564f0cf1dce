/** The timeline: a slider over the steps, markers for user actions, and playback buttons. */
import type { Player } from "./player.tsx";
import { describeStep } from "./describe.ts";
import type { Step } from "./story.ts";

/** The minimum distance between markers, as a fraction of the slider. */
const MARK_SHARE = 0.14;

export function Timeline({ steps, player }: { readonly steps: readonly Step[]; readonly player: Player }) {
  const { at, isLast, isPlaying, go } = player;
  const last = steps.length - 1;
  const marks: { readonly i: number; readonly text: string }[] = [];
  for (const [i, step] of steps.entries()) {
    const text = markOf(step);
    if (text !== undefined && (i - (marks.at(-1)?.i ?? -Infinity)) / last >= MARK_SHARE) marks.push({ i, text });
  }
  const play = (): void => {
    if (isPlaying && !isLast) return player.pause();
    // At the end, replay from the user's last action.
    if (isLast) go(marks.findLast(({ i }) => i < last - 1)?.i ?? 0);
    player.play();
  };
  return (
    <section class="timeline" aria-label="Timeline">
      <div class="group">
        <button type="button" aria-label="One step back" disabled={at === 0} onClick={() => go(at - 1)}>
          ◀
        </button>
        <button type="button" class="do" disabled={last === 0} onClick={play}>
          {isPlaying && !isLast ? "Pause" : isLast ? "Replay" : "Play"}
        </button>
        <button type="button" aria-label="One step forward" disabled={isLast} onClick={() => go(at + 1)}>
          ▶
        </button>
        <button type="button" disabled={isLast} onClick={player.toNow}>
          Now
        </button>
      </div>
      <div>
        <div class="marks soft" aria-hidden="true">
          {marks.map(({ i, text }) => (
            <span key={steps[i]!.id} style={{ left: `${(i / Math.max(1, last)) * 100}%` }}>
              {text}
            </span>
          ))}
        </div>
        <input
          type="range"
          aria-label="Step"
          aria-valuetext={`${at + 1} of ${last + 1}: ${describeStep(steps[at]!).what}`}
          min="0"
          max={last}
          value={at}
          onInput={({ currentTarget }) => go(Number(currentTarget.value))}
        />
      </div>
    </section>
  );
}

function markOf({ kind, data }: Step): string | undefined {
  if (kind === "wire") return data.cut === true ? "cut" : "joined";
  return kind === "node" && data.is !== "starting" ? data.is : undefined;
}
