/** Small parts that several views have: the sign of a hash, a command, a message, and a button that asks once more. */
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Ask, Asker, Refused } from "./request.ts";
import { curlOf } from "./curl.ts";
import type { Print } from "./print.ts";

/** Pattern and word, to be seen and to be said. */
export function HashSign({ print, isOld = false }: { readonly print: Print | undefined; readonly isOld?: boolean }) {
  if (print === undefined) return <span class="hash soft">not known yet</span>;
  const { cells, colour, word } = print;
  return (
    <span class={`hash ${isOld ? "old" : ""}`}>
      <svg class={`print c${colour}`} viewBox="0 0 7 7" aria-hidden="true">
        <rect width="7" height="7" rx="1" />
        <path d={cells.map((isOn, at) => (isOn ? `M${1 + (at % 5)} ${1 + Math.floor(at / 5)}h1v1h-1z` : "")).join("")} />
      </svg>
      <span class="word">{word}</span>
    </span>
  );
}

/** The line that does the same as the button beside it. */
export function Curl({ asker, ask }: { readonly asker: Asker; readonly ask: Ask }) {
  const [isCopied, setCopied] = useState(false);
  const line = curlOf(ask, { base: asker.shownBase, hasToken: asker.hasToken });
  useEffect(() => setCopied(false), [line]);
  const copy = (): void =>
    void navigator.clipboard.writeText(line).then(
      () => setCopied(true),
      () => undefined,
    );
  return (
    <div class="curl">
      <code>{line}</code>
      {/* Browsers have a clipboard where the connection is safe. */}
      {window.isSecureContext && (
        <button type="button" onClick={copy} aria-label={isCopied ? "Copied" : `Copy the command: ${line}`}>
          {isCopied ? "Copied" : "Copy"}
        </button>
      )}
    </div>
  );
}

export function Problem({ of }: { readonly of: Refused | undefined }) {
  return of === undefined ? null : (
    <p class="problem" role="alert">
      <strong>Not done:</strong> {of.message}
    </p>
  );
}

interface CarefulProps {
  readonly children: ComponentChildren;
  /** What is asked before it is done. */
  readonly question: string;
  readonly onClick: () => void;
}

/** For what cannot be taken back. It forgets that it was pressed when one goes elsewhere. */
export function CarefulButton({ children, question, onClick }: CarefulProps) {
  const [isAsked, setAsked] = useState(false);
  const press = (): void => {
    setAsked(!isAsked);
    if (isAsked) onClick();
  };
  return (
    <button type="button" class={isAsked ? "danger" : ""} onClick={press} onBlur={() => setAsked(false)} aria-live="polite">
      {isAsked ? question : children}
    </button>
  );
}
