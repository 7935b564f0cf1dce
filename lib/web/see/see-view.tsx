/**
 * The "See" view, for teaching: real nodes, their data, and every message between them.
 *
 * Events that take milliseconds are replayed at a readable pace, so the view can lag behind the cluster. It catches up automatically, and
 * the slider goes back to any step.
 */
import { useState } from "preact/hooks";
import type { ApiClient, ApiFailure } from "../request.ts";
import { ErrorMessage } from "../components.tsx";
import { guessFor, type Action, type Guess } from "./guesses.ts";
import { GuessCard } from "./guess-card.tsx";
import { describeStep } from "./describe.ts";
import { Stage } from "./stage.tsx";
import { usePlayer, type Player } from "./player.tsx";
import { Timeline } from "./timeline.tsx";
import { useStory } from "./use-story.tsx";
import { WriteCard } from "./write-card.tsx";

export interface SeeViewProps {
  /** The client for `concord up`. */
  readonly client: ApiClient;
  /** One client per node. */
  readonly clients: readonly ApiClient[];
}

export function SeeView({ client, clients }: SeeViewProps) {
  const { story, isConnected } = useStory(client);
  const player = usePlayer(story);
  const { guess, error, act, answer } = useActions(client, player);
  if (story === undefined || player.step === undefined) return isConnected ? null : <ErrorMessage of={ENDED} />;
  const { step, at, isLast } = player;
  const { what, why } = describeStep(step);
  return (
    <div class="see">
      {!isConnected && <ErrorMessage of={ENDED} />}
      <div class="say" role="status">
        <p>{what}</p>
        <p>{why}</p>
      </div>
      <Stage step={step} before={story.steps[at - 1]} quiet={story.quiet} isNow={isLast} onAction={act} />
      <div class="aside">
        {guess !== undefined && <GuessCard key={guess.name} guess={guess} onDone={answer} />}
        <ErrorMessage of={error} />
        <WriteCard nodes={story.steps.at(-1)!.after.nodes} clients={clients} onWrite={player.toNow} />
        <p class="soft small">
          Equal hashes mean equal data. Stop a node, cut a link or write on both sides: the nodes will converge again. The processes and
          messages are real.
        </p>
      </div>
      <Timeline steps={story.steps} player={player} />
    </div>
  );
}

const ENDED: ApiFailure = { ok: false, code: "away", status: 0, message: "concord up is not responding. Is it still running?" };

/** Runs the user's actions. If there is a quiz question for an action, the question comes first. */
function useActions(client: ApiClient, player: Player) {
  const [pending, setPending] = useState<{ readonly guess: Guess; readonly action: Action }>();
  const [alreadyAsked, setAlreadyAsked] = useState<readonly string[]>([]);
  const [error, setError] = useState<ApiFailure>();
  const execute = (action: Action): void => {
    player.toNow();
    const path = "wire" in action ? `up/wires/${action.wire}/${action.does}` : `up/nodes/${action.node}/${action.does}`;
    void client.send({ method: "POST", path }).then((reply) => setError(reply.ok ? undefined : reply));
  };
  return {
    guess: pending?.guess,
    error,
    act: (action: Action): void => {
      const guess = player.step && guessFor(action, player.step.after);
      if (guess === undefined || alreadyAsked.includes(guess.name)) return execute(action);
      setPending({ guess, action });
      setAlreadyAsked([...alreadyAsked, guess.name]);
    },
    /** Called when the user has answered or skipped the question. */
    answer: (): void => {
      if (pending !== undefined) execute(pending.action);
      setPending(undefined);
    },
  };
}
