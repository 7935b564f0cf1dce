/** A quiz question shown before an action. It takes the focus, because the action waits for the answer. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { Guess } from "./guesses.ts";

export function GuessCard({ guess, onDone }: { readonly guess: Guess; readonly onDone: () => void }) {
  const { question, answers, right, because } = guess;
  const [chosen, setChosen] = useState<number>();
  const card = useRef<HTMLElement>(null);
  useEffect(() => {
    card.current?.focus();
    card.current?.scrollIntoView({ block: "nearest" });
  }, []);
  return (
    <section ref={card} class="guess" tabIndex={-1} aria-label="Guess first">
      <h2>Guess first: {question}</h2>
      {answers.map((answer, at) => (
        <button
          key={answer}
          type="button"
          class={chosen === undefined ? "" : at === right ? "right" : at === chosen ? "wrong" : ""}
          disabled={chosen !== undefined && at !== right && at !== chosen}
          onClick={() => setChosen(at)}
        >
          {chosen !== undefined && (at === right ? "✓ " : at === chosen ? "✕ " : "")}
          {answer}
        </button>
      ))}
      <button type="button" class="do" onClick={onDone}>
        {chosen === undefined ? "Just do it" : "Now see it happen"}
      </button>
      <p role="status">{chosen !== undefined && because}</p>
    </section>
  );
}
