/**
 * The "See" view, for teaching: real nodes, their data, and every message between them.
 *
 * Events that take milliseconds are replayed at a readable pace, so the view can lag behind the cluster. It catches up automatically, and
 * the slider goes back to any step.
 */
import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import type { ApiClient, ApiFailure } from "../request.ts";
import { ErrorMessage } from "../components.tsx";
import { guessFor, type Action, type Guess } from "./guesses.ts";
import { GuessCard } from "./guess-card.tsx";
import { describeStep } from "./describe.ts";
import { isRing, type ClusterSnapshot } from "./cluster.ts";
import { Legend } from "./legend.tsx";
import { Stage } from "./stage.tsx";
import { usePlayer, type Player } from "./player.tsx";
import { Timeline } from "./timeline.tsx";
import { useStory } from "./use-story.tsx";
import { WriteCard } from "./write-card.tsx";
import { plural, sentence } from "../../client/doctor/wording.ts";

export interface SeeViewProps {
  /** The client for `concord up`. */
  readonly client: ApiClient;
  /** One client per node. */
  readonly clients: readonly ApiClient[];
  /** Called when the cluster has more nodes than there are clients. */
  readonly onGrown: (cluster: ClusterSnapshot) => void;
  /** Tells the header whether the stage shows the present. */
  readonly onMoment: (moment: string) => void;
}

export function SeeView({ client, clients, onGrown, onMoment }: SeeViewProps) {
  const { story, isConnected } = useStory(client);
  const player = usePlayer(story);
  const [hasQuiz, setQuiz] = useState(false);
  // A write that has failed makes no step, so its headline stands until the next step.
  const [failure, setFailure] = useState<ReturnType<typeof describeStep>>();
  useEffect(() => setFailure(undefined), [player.step?.id]);
  const now = story?.steps.at(-1)!.after;
  const { guess, error, act, answer } = useActions(client, player, hasQuiz ? now : undefined);
  useEffect(() => {
    if (now !== undefined && now.nodes.length > clients.length) onGrown(now);
  }, [now?.nodes.length]);
  const behind = (story?.steps.length ?? 0) - 1 - player.at;
  const moment = !isConnected ? "disconnected" : story === undefined ? "" : behind === 0 ? "live" : `${plural(behind, "step")} behind`;
  useLayoutEffect(() => onMoment(moment), [moment]);
  if (story === undefined || now === undefined || player.step === undefined) return isConnected ? null : <ErrorMessage of={ENDED} />;
  const { step, at, isLast } = player;
  const { what, why } = failure ?? describeStep(step);
  return (
    <div class="see">
      <div class="top">
        <ErrorMessage of={isConnected ? error : ENDED} />
        {guess !== undefined && <GuessCard key={guess.name} guess={guess} onDone={answer} />}
        <div class="say" role="status" hidden={guess !== undefined}>
          <p>{what}</p>
          <p>{why}</p>
        </div>
      </div>
      <Stage step={step} before={story.steps[at - 1]} now={now} quiet={story.quiet} isNow={isLast} onAction={act} />
      <Legend cluster={now} />
      <WriteCard
        nodes={now.nodes}
        clients={clients}
        onWrite={player.toNow}
        onFailure={(node, { message }) => setFailure({ what: `${node} did not acknowledge the write`, why: sentence(message) })}
        onAdd={isRing(now) ? () => act({ does: "add" }) : undefined}
      />
      <Timeline steps={story.steps} player={player} />
      <label class="quiz" title="Asks you to predict the outcome before some actions">
        <input type="checkbox" checked={hasQuiz} onChange={() => setQuiz(!hasQuiz)} /> Quiz
      </label>
    </div>
  );
}

const ENDED: ApiFailure = { ok: false, code: "away", status: 0, message: "concord up is not responding. Is it still running?" };

function pathsOf(action: Action): string[] {
  if (action.does === "add") return ["up/nodes"];
  return "wires" in action ? action.wires.map((wire) => `up/wires/${wire}/${action.does}`) : [`up/nodes/${action.node}/${action.does}`];
}

/** Runs the user's actions. If there is a quiz question for an action, the question comes first. `quizAbout` is undefined if the quiz is off. */
function useActions(client: ApiClient, player: Player, quizAbout: ClusterSnapshot | undefined) {
  const [pending, setPending] = useState<{ readonly guess: Guess; readonly action: Action }>();
  const [alreadyAsked, setAlreadyAsked] = useState<readonly string[]>([]);
  const [error, setError] = useState<ApiFailure>();
  const execute = (action: Action): void => {
    player.toNow();
    const replies = pathsOf(action).map((path) => client.send({ method: "POST", path }));
    void Promise.all(replies).then((all) => setError(all.find((reply) => !reply.ok)));
  };
  return {
    guess: pending?.guess,
    error,
    act: (action: Action): void => {
      const guess = quizAbout && guessFor(action, quizAbout);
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
