/**
 * When to stop: SIGINT and SIGTERM, the closing of the terminal that the process was started in, and the end of the process that started this
 * one, as seen by its channel to us (a local cluster's nodes do not outlive `concord up`, however that ends).
 *
 * A terminal that closes sends SIGHUP. `nohup` asks to live through that, but Node.js forgets it when it starts. What remains to be seen is
 * that nohup has led all three streams away from the terminal. So a hang-up counts only while one of them is a terminal's.
 *
 * One Ctrl-C may arrive twice at once: from the terminal, and from npm, which passes on what it gets. So only a signal that comes a while
 * after the first means that somebody is out of patience.
 */
export interface StopRequest {
  /** Resolves at the first of them, with why, for the log; undefined when whoever asked knows it anyhow. */
  readonly asked: Promise<string | undefined>;
  readonly isAsked: boolean;
  /** Listens no more. */
  dispose(): void;
}

const SIGNALS = ["SIGINT", "SIGTERM"] as const;
/** npm needs some milliseconds; a person's second thought takes longer than that. */
const IMPATIENT_AFTER_MS = 500;

const PARENT_POLL_MS = 250;

export function listenForStop(onImpatience: () => void): StopRequest {
  const isInTerminal = [process.stdin, process.stdout, process.stderr].some((stream) => stream.isTTY === true);
  let askedAtMs: number | undefined;
  let resolveAsked: (why?: string) => void = () => undefined;
  const asked = new Promise<string | undefined>((resolve) => (resolveAsked = resolve));
  const ask = (why?: string): void => {
    askedAtMs ??= performance.now();
    resolveAsked(why);
  };
  const onSignal = (): void => {
    if (askedAtMs === undefined) ask();
    else if (performance.now() - askedAtMs > IMPATIENT_AFTER_MS) onImpatience();
  };
  const onHangup = (): void => {
    if (isInTerminal) ask("its terminal was closed");
  };
  const onDisconnect = (): void => ask("the process that started it has ended");
  for (const signal of SIGNALS) process.on(signal, onSignal);
  process.on("SIGHUP", onHangup);
  if (process.channel !== undefined) process.on("disconnect", onDisconnect);
  // npm forwards SIGTERM only to the shell that runs the script, and that shell exits without passing it on.
  const isNpmStart = process.env["npm_lifecycle_event"] === "start" && process.env["npm_package_name"] === "concord";
  const parent = process.ppid;
  const parentPoll = isNpmStart ? setInterval(() => process.ppid !== parent && onDisconnect(), PARENT_POLL_MS).unref() : undefined;
  return {
    asked,
    get isAsked() {
      return askedAtMs !== undefined;
    },
    dispose() {
      clearInterval(parentPoll);
      for (const signal of SIGNALS) process.off(signal, onSignal);
      process.off("SIGHUP", onHangup);
      process.off("disconnect", onDisconnect);
    },
  };
}
