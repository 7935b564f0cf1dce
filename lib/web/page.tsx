/** The frame: who this is, the views, what one may set, and whether the node answers at all. */
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { createAsker, jsonOf, type Asker } from "./request.ts";
import { hrefOf, useNow, usePlace, useStatus, type Watched } from "./hooks.tsx";
import { KeysView } from "./keys/keys-view.tsx";
import { HashSign } from "./parts.tsx";
import { printsOf } from "./print.ts";
import { RunView } from "./run/run-view.tsx";
import { SeeView } from "./see/see-view.tsx";
import type { SeenCluster } from "./see/story.ts";
import { duration } from "./words.ts";

const VIEWS = [
  ["see", "See"],
  ["run", "Run"],
  ["keys", "Keys"],
] as const;

/** A node serves the page for itself. `concord up` serves it for all nodes of a cluster, and has the view "See". */
export function Page({ asker }: { readonly asker: Asker }) {
  const [cluster, setCluster] = useState<SeenCluster | "none">();
  useEffect(() => {
    void asker.ask({ method: "GET", path: "up" }).then((reply) => setCluster(reply.ok ? (jsonOf(reply) as SeenCluster) : "none"));
  }, [asker]);
  if (cluster === undefined) return null;
  return cluster === "none" ? <Frame asker={asker} /> : <ClusterPage asker={asker} cluster={cluster} />;
}

function ClusterPage({ asker, cluster: { nodes } }: { readonly asker: Asker; readonly cluster: SeenCluster }) {
  const [at, setAt] = useState(0);
  const askers = useMemo(() => nodes.map(({ api, url }) => createAsker(`${asker.shownBase}/${api}`, url)), [asker]);
  const choice = (
    <select aria-label="Node" value={at} onChange={({ currentTarget }) => setAt(Number(currentTarget.value))}>
      {nodes.map(({ name }, i) => (
        <option key={name} value={i}>
          {name}
        </option>
      ))}
    </select>
  );
  return <Frame key={at} asker={askers[at]!} choice={choice} see={<SeeView asker={asker} askers={askers} />} />;
}

interface FrameProps {
  readonly asker: Asker;
  /** Of several nodes that one may ask. */
  readonly choice?: ComponentChildren;
  /** The view "See", where there is one. */
  readonly see?: ComponentChildren;
}

function Frame({ asker, choice, see }: FrameProps) {
  const place = usePlace();
  const status = useStatus(asker);
  const { value, problem } = status;
  const views = VIEWS.filter(([name]) => name !== "see" || see !== undefined);
  const wanted = place.view === "new" || place.view === "several" ? "keys" : place.view;
  const view = views.find(([name]) => name === wanted)?.[0] ?? views[0]![0];
  const isSeen = view === "see";
  useEffect(() => {
    document.title = value === undefined ? "Concord" : `${value.name} · Concord`;
  }, [value?.name]);
  return (
    <>
      <header>
        <h1>
          Concord {!isSeen && (choice ?? <span>{value?.name}</span>)}
          {isSeen && <span>as it happens</span>}
        </h1>
        {value !== undefined && !isSeen && <HashSign print={printsOf([value.hash]).get(value.hash)} isOld={problem !== undefined} />}
        <nav aria-label="Views">
          {views.map(([name, title]) => (
            <a key={name} href={hrefOf({ view: name, item: undefined })} aria-current={name === view ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
        <Settings />
      </header>
      {problem?.code === "no-token" ? (
        <LogIn asker={asker} message={asker.hasToken ? problem.message : undefined} onToken={status.again} />
      ) : (
        <>
          {!isSeen && <Away status={status} />}
          <main>
            {isSeen && see}
            {view === "run" && <RunView asker={asker} />}
            {view === "keys" && value !== undefined && <KeysView asker={asker} hash={value.hash} keys={value.keys} place={place} />}
          </main>
        </>
      )}
    </>
  );
}

/** Light or dark is as the system has it until somebody says otherwise. */
function Settings() {
  const [isDark, setDark] = useState(() => matchMedia("(prefers-color-scheme: dark)").matches);
  const [isLarge, setLarge] = useState(false);
  useEffect(() => {
    const system = matchMedia("(prefers-color-scheme: dark)");
    const follow = (): void => setDark(system.matches);
    system.addEventListener("change", follow);
    return () => system.removeEventListener("change", follow);
  }, []);
  useEffect(() => {
    document.documentElement.classList.toggle("dark", isDark);
    document.documentElement.classList.toggle("large", isLarge);
  }, [isDark, isLarge]);
  return (
    <div class="settings">
      <button
        type="button"
        aria-pressed={isLarge}
        aria-label="Larger, for a projector"
        title="Larger, for a projector"
        onClick={() => setLarge(!isLarge)}
      >
        A+
      </button>
      <button type="button" aria-pressed={isDark} aria-label="Dark" title="Light or dark" onClick={() => setDark(!isDark)}>
        ◐
      </button>
    </div>
  );
}

/** What is shown stays, and says that it is old. */
function Away({ status: { problem, heardMs } }: { readonly status: Watched<unknown> }) {
  const nowMs = useNow();
  return (
    <div class={problem === undefined ? "" : "away"}>
      <strong role="status">{problem !== undefined && "The node does not answer."}</strong>
      {problem !== undefined &&
        (heardMs === 0 ? ` ${problem.message}` : ` What you see is from ${duration(nowMs - heardMs)} ago. The page goes on asking.`)}
    </div>
  );
}

interface LogInProps {
  readonly asker: Asker;
  /** What the node says of the token before. */
  readonly message: string | undefined;
  readonly onToken: () => void;
}

function LogIn({ asker, message, onToken }: LogInProps) {
  const field = useRef<HTMLInputElement>(null);
  const send = (event: Event): void => {
    event.preventDefault();
    asker.logIn(field.current!.value.trim());
    onToken();
  };
  return (
    <main>
      <form class="card log-in" onSubmit={send}>
        <h2>This node answers who has a token</h2>
        <p class="soft">It is in the node's token file. The page keeps it until you close or reload it, and writes it down nowhere.</p>
        <label>
          Token <input ref={field} type="password" autocomplete="off" spellcheck={false} required autofocus />
        </label>
        {message !== undefined && (
          <p class="problem" role="alert">
            {message}
          </p>
        )}
        <button class="do">Log in</button>
      </form>
    </main>
  );
}
