/**
 * Detects a request to stop: SIGINT, SIGTERM, a closed terminal, or the exit of the parent process. The last case ensures that the nodes of
 * `concord up` never outlive it.
 *
 * A closing terminal sends SIGHUP. `nohup` sets that signal to be ignored, but Node.js resets it at startup. Since nohup also redirects all
 * three standard streams, SIGHUP stops the process only if one of them is a terminal.
 *
 * One Ctrl-C can arrive twice: from the terminal, and forwarded by npm. So a second signal forces an exit only if it arrives some time
 * after the first.
 */
export interface StopRequest {
  /** Resolves on the first stop request, with a reason for the log. The reason is undefined for SIGINT and SIGTERM. */
  readonly requested: Promise<string | undefined>;
  readonly isRequested: boolean;
  /** Removes the listeners. */
  dispose(): void;
}

const SIGNALS = ["SIGINT", "SIGTERM"] as const;
/** Scripts that rotate logs send these. By default the first opens Node's debugger, and the second ends the process. */
const IGNORED = ["SIGUSR1", "SIGUSR2"] as const;
const ignore = (): void => undefined;
/** Longer than npm needs to forward a signal, and shorter than a deliberate second Ctrl-C. */
const FORCE_AFTER_MS = 500;

const PARENT_POLL_MS = 250;

export function listenForStop(onForce: () => void): StopRequest {
  const isInTerminal = [process.stdin, process.stdout, process.stderr].some((stream) => stream.isTTY === true);
  let requestedAtMs: number | undefined;
  const { promise: requested, resolve: resolveRequested } = Promise.withResolvers<string | undefined>();
  const requestStop = (why?: string): void => {
    requestedAtMs ??= performance.now();
    resolveRequested(why);
  };
  const onSignal = (): void => {
    if (requestedAtMs === undefined) requestStop();
    else if (performance.now() - requestedAtMs > FORCE_AFTER_MS) onForce();
  };
  const onHangup = (): void => {
    if (isInTerminal) requestStop("its terminal was closed");
  };
  const onDisconnect = (): void => requestStop("the process that started it has ended");
  for (const signal of SIGNALS) process.on(signal, onSignal);
  process.on("SIGHUP", onHangup);
  for (const signal of IGNORED) process.on(signal, ignore);
  if (process.channel !== undefined) process.on("disconnect", onDisconnect);
  // npm forwards SIGTERM only to the shell that runs the script, and that shell exits without passing it on.
  const isNpmStart = process.env["npm_lifecycle_event"] === "start" && process.env["npm_package_name"] === "concord";
  const parent = process.ppid;
  const parentPoll = isNpmStart ? setInterval(() => process.ppid !== parent && onDisconnect(), PARENT_POLL_MS).unref() : undefined;
  return {
    requested,
    get isRequested() {
      return requestedAtMs !== undefined;
    },
    dispose() {
      clearInterval(parentPoll);
      for (const signal of SIGNALS) process.off(signal, onSignal);
      process.off("SIGHUP", onHangup);
      for (const signal of IGNORED) process.off(signal, ignore);
      process.off("disconnect", onDisconnect);
    },
  };
}
