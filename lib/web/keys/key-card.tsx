/** One key: what it holds, what one can do with it, and how it came to this. */
import { useEffect, useState } from "preact/hooks";
import type { Ask, Asker, Refused } from "../request.ts";
import { hrefOf, useNow } from "../hooks.tsx";
import { CarefulButton, Curl, Problem } from "../parts.tsx";
import { duration, size, visible } from "../words.ts";
import { Editor } from "./editor.tsx";
import { JSON_TYPE, pathOf, putOf, readHeld, readWhy, type Held, type Why } from "./held.ts";
import { HistoryCard } from "./history-card.tsx";
import { SiblingsView, type SiblingsViewProps } from "./siblings-view.tsx";
import { ValueView } from "./value-view.tsx";

export interface KeyCardProps {
  readonly asker: Asker;
  readonly name: string;
  /** Changes whenever the node holds something else. */
  readonly hash: string;
}

export function KeyCard({ asker, name, hash }: KeyCardProps) {
  const { held: found, why, problem: unread, again } = useHeld(asker, name, hash);
  const held = found === "missing" ? undefined : found;
  const [problem, setProblem] = useState<Refused>();
  /** What was there when somebody began to edit: a change replaces that and nothing newer. */
  const [edited, setEdited] = useState<Held>();
  const send = async (ask: Ask): Promise<void> => {
    const reply = await asker.ask(ask);
    setProblem(reply.ok ? undefined : explained(reply));
    if (reply.ok) setEdited(undefined);
    else if (reply.status === 412 && edited !== undefined) {
      // From now on the newer value has been seen.
      const newer = await readHeld(asker, name);
      if (newer !== "missing" && !("ok" in newer)) setEdited(newer);
    }
    again();
  };
  return (
    <>
      <section class="card" aria-label={`Key ${visible(name)}`}>
        <p class="back">
          <a href={hrefOf({ view: "keys", item: undefined })}>‹ All keys</a>
        </p>
        <Head name={name} held={held} why={why} />
        <Problem of={problem ?? unread} />
        {found === "missing" && <p class="soft">The key is not there, or not any more.</p>}
        {held !== undefined && (edited === undefined || problem?.status === 412) && (
          <Shown asker={asker} held={held} rule={why?.rule} onSend={(ask) => void send(ask)} />
        )}
        {held !== undefined && edited === undefined && (
          <Actions asker={asker} held={held} onEdit={() => setEdited(held)} onSend={(ask) => void send(ask)} />
        )}
        {edited !== undefined && (
          <Editor
            asker={asker}
            value={edited.shown}
            button={edited.siblings.length > 1 ? "Write in place of all" : "Save"}
            askOf={(content) => putOf(name, content, edited)}
            onSend={(ask) => void send(ask)}
            onCancel={() => setEdited(undefined)}
          />
        )}
      </section>
      {why !== undefined && <HistoryCard why={why} />}
    </>
  );
}

function Shown({ held, ...props }: SiblingsViewProps) {
  return held.siblings.length > 1 ? <SiblingsView held={held} {...props} /> : <ValueView value={held.shown} />;
}

const LOOK_MS = 3_000;

interface Known {
  /** Undefined before anybody knows. */
  readonly held?: Held | "missing";
  readonly why?: Why;
  readonly problem?: Refused;
}

function useHeld(asker: Asker, name: string, hash: string): Known & { readonly again: () => void } {
  const [known, setKnown] = useState<Known>({});
  const [asked, setAsked] = useState(0);
  useEffect(() => {
    let isOver = false;
    const read = async (): Promise<void> => {
      const held = await readHeld(asker, name);
      if (isOver) return;
      // What was there stays to be seen when the node does not answer.
      setKnown(({ problem: _, ...before }) => (held !== "missing" && "ok" in held ? { ...before, problem: held } : { ...before, held }));
      // The other nodes are asked what they hold, which may take a moment.
      const why = await readWhy(asker, name);
      if (!isOver && why !== undefined) setKnown((before) => ({ ...before, why }));
    };
    void read();
    return () => void (isOver = true);
  }, [asker, name, hash, asked]);
  const again = (): void => setAsked((before) => before + 1);
  const token = known.held === undefined || known.held === "missing" ? undefined : known.held.token;
  // Somebody may let the value live longer. That changes no hash, since the data is the same.
  useEffect(() => {
    const look = async (): Promise<void> => {
      const held = document.hidden ? "missing" : await readHeld(asker, name);
      if (held !== "missing" && !("ok" in held) && held.token !== token) again();
    };
    const timer = token === undefined ? undefined : setInterval(() => void look(), LOOK_MS);
    return () => clearInterval(timer);
  }, [asker, name, token]);
  return { ...known, again };
}

/** To a person "If-Match" says nothing. */
function explained(refused: Refused): Refused {
  if (refused.status !== 412) return refused;
  return {
    ...refused,
    message: "somebody has written the key meanwhile. You see the new value now. Saved once more, yours takes its place.",
  };
}

function Head({ name, held, why }: { readonly name: string; readonly held: Held | undefined; readonly why: Why | undefined }) {
  const nowMs = useNow();
  const shown = held?.shown;
  return (
    <div class="head">
      <h2 class="mono">{visible(name)}</h2>
      {held !== undefined && held.siblings.length > 1 && <span class="tag several">{held.siblings.length} values</span>}
      {shown?.expiresAtMs !== undefined && <span class="tag">{duration(shown.expiresAtMs - nowMs)} left</span>}
      {shown !== undefined && (
        <span class="soft">
          {shown.type === JSON_TYPE ? "JSON" : shown.type}, {size(shown.bytes.length)}
        </span>
      )}
      {held !== undefined && held.siblings.length > 1 && why !== undefined && <p class="soft because">{sentenceOf(why.because)}</p>}
    </div>
  );
}

function sentenceOf(words: string): string {
  return `${words.slice(0, 1).toUpperCase()}${words.slice(1)}.`;
}

interface ActionsProps {
  readonly asker: Asker;
  readonly held: Held;
  readonly onEdit: () => void;
  readonly onSend: (ask: Ask) => void;
}

function Actions({ asker, held, onEdit, onSend }: ActionsProps) {
  const { key, shown, siblings } = held;
  const [seconds, setSeconds] = useState("60");
  const path = pathOf(key);
  const add = (by: number): Ask => ({ method: "POST", path: `${path}/increment`, body: JSON.stringify({ by }) });
  const touch = (ttl: string): Ask => ({ method: "POST", path: `${path}/touch?ttl=${ttl}` });
  const remove: Ask = {
    method: "DELETE",
    path,
    headers: siblings.length > 1 ? { "Concord-Token": held.token } : { "If-Match": held.etag },
  };
  const isNumber = shown.type === JSON_TYPE && /^-?\d{1,15}$/.test(shown.text ?? "");
  const commands: readonly (readonly [string, Ask])[] = [
    ["Read", { method: "GET", path }],
    ...(isNumber ? [["Add one", add(1)] as const] : []),
    ["Expire", touch(seconds || "60")],
    ["Delete", remove],
  ];
  return (
    <>
      <div class="line">
        <button type="button" class={siblings.length > 1 ? "" : "do"} onClick={onEdit}>
          {siblings.length > 1 ? "Write another value in place of all" : "Edit"}
        </button>
        {isNumber && (
          <span class="group" role="group" aria-label="Count">
            <button type="button" aria-label="Take one away" onClick={() => onSend(add(-1))}>
              −1
            </button>
            <button type="button" aria-label="Add one" onClick={() => onSend(add(1))}>
              +1
            </button>
          </span>
        )}
        <span class="group" role="group" aria-label="Expiry">
          <button type="button" disabled={!(Number(seconds) > 0)} onClick={() => onSend(touch(seconds))}>
            Expire after
          </button>
          <input
            type="number"
            min="1"
            step="any"
            aria-label="Seconds"
            value={seconds}
            onInput={({ currentTarget }) => setSeconds(currentTarget.value)}
          />{" "}
          s
          {shown.expiresAtMs !== undefined && (
            <button type="button" onClick={() => onSend(touch("none"))}>
              Never
            </button>
          )}
        </span>
        <CarefulButton question="Really delete it?" onClick={() => onSend(remove)}>
          Delete
        </CarefulButton>
      </div>
      <Commands asker={asker} commands={commands} />
    </>
  );
}

function Commands({ asker, commands }: { readonly asker: Asker; readonly commands: readonly (readonly [string, Ask])[] }) {
  return (
    <details>
      <summary>The same in a terminal</summary>
      <dl class="commands">
        {commands.map(([name, ask]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>
              <Curl asker={asker} ask={ask} />
            </dd>
          </div>
        ))}
      </dl>
    </details>
  );
}
