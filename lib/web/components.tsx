/** Components shared by several views: hash fingerprint, curl commands, error message and confirm button. */
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { ApiRequest, ApiClient, ApiFailure } from "./request.ts";
import { curlOf } from "./curl.ts";
import type { Fingerprint } from "./fingerprint.ts";

/** Shows a hash's fingerprint: its pattern and its word. */
export function HashBadge({ print, isOld = false }: { readonly print: Fingerprint | undefined; readonly isOld?: boolean }) {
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

/** Shows the curl command for a request. */
export function Curl({ client, request }: { readonly client: ApiClient; readonly request: ApiRequest }) {
  const [isCopied, setCopied] = useState(false);
  const line = curlOf(request, { base: client.shownBase, hasToken: client.hasToken });
  useEffect(() => setCopied(false), [line]);
  const copy = (): void => {
    navigator.clipboard.writeText(line).then(
      () => setCopied(true),
      () => undefined,
    );
  };
  return (
    <div class="curl">
      <code>{line}</code>
      {/* The clipboard API requires a secure context. */}
      {window.isSecureContext && (
        <button type="button" onClick={copy} aria-label={isCopied ? "Copied" : `Copy the command: ${line}`}>
          {isCopied ? "Copied" : "Copy"}
        </button>
      )}
    </div>
  );
}

interface CommandsProps {
  readonly client: ApiClient;
  readonly title: string;
  readonly commands: readonly (readonly [name: string, ApiRequest])[];
}

export function Commands({ client, title, commands }: CommandsProps) {
  return (
    <details>
      <summary>{title}</summary>
      <dl class="commands">
        {commands.map(([name, request]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>
              <Curl client={client} request={request} />
            </dd>
          </div>
        ))}
      </dl>
    </details>
  );
}

export function ErrorMessage({ of }: { readonly of: ApiFailure | undefined }) {
  return of === undefined ? null : (
    <p class="problem" role="alert">
      <strong>Error:</strong> {of.message}
    </p>
  );
}

/** The second click of a double click must not answer a question that the first has raised, or repeat its write. */
export function isSecondClick({ detail }: MouseEvent): boolean {
  return detail > 1;
}

/** A submit button's `onClick`. */
export function submitOnce(event: MouseEvent): void {
  if (isSecondClick(event)) event.preventDefault();
}

interface ConfirmButtonProps {
  readonly children: ComponentChildren;
  /** The label that asks for confirmation. */
  readonly question: string;
  readonly disabled?: boolean;
  readonly onClick: () => void;
}

/** A button for irreversible actions. It needs a second click, and resets when it loses focus. */
export function ConfirmButton({ children, question, disabled = false, onClick }: ConfirmButtonProps) {
  const [isConfirming, setConfirming] = useState(false);
  const press = (event: MouseEvent): void => {
    if (isSecondClick(event)) return;
    setConfirming(!isConfirming);
    if (isConfirming) onClick();
  };
  return (
    <button
      type="button"
      class={isConfirming ? "danger" : ""}
      disabled={disabled}
      onClick={press}
      onBlur={() => setConfirming(false)}
      aria-live="polite"
    >
      {isConfirming ? question : children}
    </button>
  );
}
