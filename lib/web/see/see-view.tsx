/**
 * See, for a class: real nodes, what they hold, and each message between them.
 *
 * What takes the nodes some milliseconds is shown step by step, as slowly as people follow. So the view may be behind what has happened already; it catches up by itself, and
 * the slider leads back to any step.
 */
import { useState } from "preact/hooks";
import type { Asker, Refused } from "../request.ts";
import { Problem } from "../parts.tsx";
import { guessFor, type Deed, type Guess } from "./guesses.ts";
import { GuessCard } from "./guess-card.tsx";
import { said } from "./describe.ts";
import { Stage } from "./stage.tsx";
import { usePlayer, type Player } from "./player.tsx";
import { Timeline } from "./timeline.tsx";
import { useStory } from "./use-story.tsx";
import { WriteCard } from "./write-card.tsx";

export interface SeeViewProps {
  /** Of `concord up`. */
  readonly asker: Asker;
  /** Of each node. */
  readonly askers: readonly Asker[];
}

export function SeeView({ asker, askers }: SeeViewProps) {
  const { story, isHeard } = useStory(asker);
  const player = usePlayer(story);
  const { guess, problem, act, answer } = useDeeds(asker, player);
  if (story === undefined || player.step === undefined) return isHeard ? null : <Problem of={ENDED} />;
  const { step, at, isLast } = player;
  const { what, why } = said(step);
  return (
    <div class="see">
      {!isHeard && <Problem of={ENDED} />}
      <div class="say" role="status">
        <p>{what}</p>
        <p>{why}</p>
      </div>
      <Stage step={step} before={story.steps[at - 1]} quiet={story.quiet} isNow={isLast} onDeed={act} />
      <div class="aside">
        {guess !== undefined && <GuessCard key={guess.name} guess={guess} onDone={answer} />}
        <Problem of={problem} />
        <WriteCard nodes={story.steps.at(-1)!.after.nodes} askers={askers} onWrite={player.toNow} />
        <p class="soft small">
          Equal signs, equal data. Stop a node, cut a wire, write on both sides: they will agree again. Each node is a real process, and
          each message is one that it has sent.
        </p>
      </div>
      <Timeline steps={story.steps} player={player} />
    </div>
  );
}

const ENDED: Refused = { ok: false, code: "away", status: 0, message: "concord up does not answer any more. Is it still running?" };

/** Does what is asked for; where the outcome surprises most people it asks them first. */
function useDeeds(asker: Asker, player: Player) {
  const [asked, setAsked] = useState<{ readonly guess: Guess; readonly deed: Deed }>();
  const [known, setKnown] = useState<readonly string[]>([]);
  const [problem, setProblem] = useState<Refused>();
  const carryOut = (deed: Deed): void => {
    player.toNow();
    const path = "wire" in deed ? `up/wires/${deed.wire}/${deed.does}` : `up/nodes/${deed.node}/${deed.does}`;
    void asker.ask({ method: "POST", path }).then((reply) => setProblem(reply.ok ? undefined : reply));
  };
  return {
    guess: asked?.guess,
    problem,
    act: (deed: Deed): void => {
      const guess = player.step && guessFor(deed, player.step.after);
      if (guess === undefined || known.includes(guess.name)) return carryOut(deed);
      setAsked({ guess, deed });
      setKnown([...known, guess.name]);
    },
    /** Somebody has guessed, or does not want to. */
    answer: (): void => {
      if (asked !== undefined) carryOut(asked.deed);
      setAsked(undefined);
    },
  };
}
