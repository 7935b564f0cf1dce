/** The page layout: header, navigation, display settings, login and the offline banner. */
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { createApiClient, jsonOf, type ApiClient } from "./request.ts";
import { AllClients, hrefOf, useNow, useRoute, useStatus, useStored, type Polled } from "./hooks.tsx";
import { KeysView } from "./keys/keys-view.tsx";
import { HashBadge } from "./components.tsx";
import { fingerprintsOf } from "./fingerprint.ts";
import { RunView } from "./run/run-view.tsx";
import { SeeView, type SeeViewProps } from "./see/see-view.tsx";
import type { ClusterSnapshot } from "./see/cluster.ts";
import { mayDiscard } from "./unsaved.tsx";
import { fineDurationText } from "../core/durations.ts";

const VIEWS = [
  ["see", "See"],
  ["run", "Run"],
  ["keys", "Keys"],
] as const;

/** A node serves the page for itself. `concord up` serves it for a whole cluster, and adds the "See" view. */
export function Page({ client }: { readonly client: ApiClient }) {
  const [cluster, setCluster] = useState<ClusterSnapshot | "none">();
  useEffect(() => {
    void client.send({ method: "GET", path: "up" }).then((reply) => setCluster(reply.ok ? (jsonOf(reply) as ClusterSnapshot) : "none"));
  }, [client]);
  if (cluster === undefined) return null;
  return cluster === "none" ? <Frame client={client} /> : <ClusterPage client={client} cluster={cluster} onGrown={setCluster} />;
}

interface Choice {
  readonly at: number;
  /** The node that the page has left by itself. */
  readonly left?: number;
}

/** Gives the earlier nodes a head start, so that the choice is the same each time. */
async function firstDefined(answers: readonly Promise<number | undefined>[]): Promise<number | undefined> {
  const delayed = answers.map(async (answer, at) => {
    await new Promise((resolve) => setTimeout(resolve, at * HEAD_START_MS));
    return (await answer) ?? Promise.reject(new Error("no answer"));
  });
  return Promise.any(delayed).catch(() => undefined);
}

const HEAD_START_MS = 200;

function Absence({ client, name }: { readonly client: ApiClient; readonly name: string }) {
  const { value, error } = useStatus(client);
  return value !== undefined && error === undefined ? null : <>instead of {name}, which did not respond</>;
}

function ClusterPage({
  client,
  cluster: { nodes },
  onGrown,
}: Omit<SeeViewProps, "clients" | "onMoment"> & { readonly cluster: ClusterSnapshot }) {
  const [stored, store] = useStored("node", "sessionStorage");
  const [{ at, left }, choose] = useState<Choice>({
    at: Math.max(
      0,
      nodes.findIndex(({ name }) => name === stored),
    ),
  });
  const [moment, setMoment] = useState("");
  const clients = useMemo(() => nodes.map(({ api, url }) => createApiClient(`${client.shownBase}/${api}`, url)), [client, nodes.length]);
  // A node that hangs still runs, so only an answer shows which one serves.
  const leave = async (): Promise<void> => {
    const found = new AbortController();
    const answers = clients.map(async (other, to) => {
      const reply = to === at ? undefined : await other.send({ method: "GET", path: "status" }, found.signal);
      return reply?.ok === true || reply?.code === "no-token" ? to : undefined;
    });
    const next = await firstDefined(answers);
    found.abort();
    if (next !== undefined) choose((chosen) => (chosen.at === at ? { at: next, left: at } : chosen));
  };
  const select = (to: number): void => {
    choose({ at: to });
    store(nodes[to]!.name);
  };
  const choice = (
    <>
      {" "}
      <select aria-label="Node" value={at} onChange={({ currentTarget }) => select(mayDiscard() ? Number(currentTarget.value) : at)}>
        {nodes.map(({ name }, i) => (
          <option key={name} value={i}>
            {name}
          </option>
        ))}
      </select>{" "}
      <span role="status">{left !== undefined && <Absence key={left} client={clients[left]!} name={nodes[left]!.name} />}</span>
    </>
  );
  return (
    <AllClients.Provider value={clients}>
      <Frame
        client={clients[at]!}
        choice={choice}
        see={<SeeView client={client} clients={clients} onGrown={onGrown} onMoment={setMoment} />}
        moment={moment}
        onAway={() => {
          void leave();
        }}
      />
    </AllClients.Provider>
  );
}

interface FrameProps {
  readonly client: ApiClient;
  /** The node selector, if there are several nodes. */
  readonly choice?: ComponentChildren;
  /** The "See" view, if available. */
  readonly see?: ComponentChildren;
  readonly moment?: string;
  /** Asks for another node, because this one does not respond. */
  readonly onAway?: () => void;
}

function Frame({ client, choice, see, moment, onAway }: FrameProps) {
  const place = useRoute();
  const status = useStatus(client);
  const { value, error } = status;
  const views = VIEWS.filter(([name]) => name !== "see" || see !== undefined);
  const wanted = place.view === "new" || place.view === "several" ? "keys" : place.view;
  const view = views.find(([name]) => name === wanted)?.[0] ?? views[0]![0];
  const isSeeView = view === "see";
  useEffect(() => {
    document.title = value === undefined ? "Concord" : `${value.name} · Concord`;
  }, [value?.name]);
  const isAway = error?.code === "away";
  // Keys that are on the screen stay with their node: a form may be open, and another node may hold other values.
  useEffect(() => {
    if (isAway && (view === "run" || (view === "keys" && value === undefined))) onAway?.();
  }, [error, view]);
  useEffect(() => {
    if (isAway && view === "keys") onAway?.();
  }, [view]);
  return (
    <>
      <header>
        <h1>
          Concord {!isSeeView && (choice ?? <span>{value?.name}</span>)}
          {isSeeView && moment && <span class={moment === "live" ? "" : "tag several"}>{moment}</span>}
        </h1>
        {value !== undefined && !isSeeView && (
          <HashBadge print={fingerprintsOf([value.hash]).get(value.hash)} isOld={error !== undefined} />
        )}
        <nav aria-label="Views">
          {views.map(([name, title]) => (
            <a key={name} href={hrefOf({ view: name, item: undefined })} aria-current={name === view ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
        <Settings />
      </header>
      {error?.code === "no-token" ? (
        <LogIn client={client} message={client.hasToken ? error.message : undefined} onToken={status.reload} />
      ) : (
        <>
          {!isSeeView && <OfflineBanner status={status} />}
          <main>
            {isSeeView && see}
            {view === "run" && <RunView key={client.shownBase} client={client} isAway={isAway} />}
            {/* The search stays while another node is asked for its status. */}
            {view === "keys" && (value !== undefined || choice !== undefined) && (
              <KeysView client={client} hash={value === undefined ? "" : versionOf(value)} polledMs={status.updatedMs} place={place} />
            )}
          </main>
        </>
      )}
    </>
  );
}

/** The theme follows the system setting unless the user has chosen the other. */
function Settings() {
  const [isSystemDark, setSystemDark] = useState(() => matchMedia("(prefers-color-scheme: dark)").matches);
  const [theme, setTheme] = useStored("theme", "localStorage");
  const [size, setSize] = useStored("size", "sessionStorage");
  const isDark = theme === "dark" || (theme !== "light" && isSystemDark);
  const isLarge = size === "large";
  const setDark = (wanted: boolean): void => setTheme(wanted === isSystemDark ? "system" : wanted ? "dark" : "light");
  useEffect(() => {
    const system = matchMedia("(prefers-color-scheme: dark)");
    const follow = (): void => setSystemDark(system.matches);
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
        onClick={() => setSize(isLarge ? "normal" : "large")}
      >
        A+
      </button>
      <button type="button" aria-pressed={isDark} aria-label="Dark" title="Light or dark" onClick={() => setDark(!isDark)}>
        ◐
      </button>
    </div>
  );
}

/** A banner that marks the displayed data as stale. */
function OfflineBanner({ status: { error, updatedMs } }: { readonly status: Polled<unknown> }) {
  const nowMs = useNow();
  return (
    <div class={error === undefined ? "" : "away"}>
      <strong role="status">{error !== undefined && "The node is not responding."}</strong>
      {error !== undefined &&
        (updatedMs === 0 ? ` ${error.message}` : ` Last updated ${fineDurationText(nowMs - updatedMs)} ago. Retrying.`)}
    </div>
  );
}

interface LogInProps {
  readonly client: ApiClient;
  /** Why the node rejected the previous token. */
  readonly message: string | undefined;
  readonly onToken: () => void;
}

function LogIn({ client, message, onToken }: LogInProps) {
  const field = useRef<HTMLInputElement>(null);
  const send = (event: Event): void => {
    event.preventDefault();
    client.logIn(field.current!.value.trim());
    onToken();
  };
  return (
    <main>
      <form class="card log-in" onSubmit={send}>
        <h2>This node requires a token</h2>
        <p class="soft">Use one from the node's token file. It is kept in memory until you close or reload the page.</p>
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

/** The hash leaves agreed keys out, so with them the Keys view reloads at every poll. */
function versionOf({
  hash,
  agreement,
  uptimeMs,
}: {
  readonly hash: string;
  readonly agreement?: unknown;
  readonly uptimeMs?: number;
}): string {
  return agreement === undefined ? hash : `${hash} ${uptimeMs}`;
}
