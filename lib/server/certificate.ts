/**
 * This node's certificate: reloads it when its files change, and warns before it expires.
 *
 * A certificate that peers would reject (expired, or signed by another CA) never replaces a valid one, because the node would be isolated
 * within seconds. At startup there is nothing to fall back on, so such a certificate is used with a warning.
 */
import { readTlsFiles, certificateProblem, type TlsIdentity, type TlsPaths } from "../net/auth/tls-files.ts";
import { invalid } from "../net/auth/secret-file.ts";
import type { Log } from "../core/ports.ts";
import { Reloadable } from "./reloadable.ts";

export interface Certificate {
  readonly value: TlsIdentity;
  /** Why the files on disk are not in use. */
  readonly problem: string | undefined;
  /** A warning about the expiry. Undefined while the expiry is far off. */
  expiryWarning(): string | undefined;
  follow(log: Log, onReloaded: (renewed: TlsIdentity) => void): void;
  stop(): void;
}

const DAY_MS = 86_400_000;
const HOUR_MS = 3_600_000;

/** The log warns once at each of these thresholds, in days before the expiry. */
const WARN_DAYS = [30, 7, 1] as const;

/** Throws `invalid` if the TLS files cannot be loaded. */
export function openCertificate(paths: TlsPaths, everyMs?: number): Certificate {
  const read = (before?: TlsIdentity): TlsIdentity => {
    const renewed = readTlsFiles(paths);
    const why = certificateProblem(renewed, Date.now());
    if (why === undefined || before === undefined || certificateProblem(before, Date.now()) !== undefined) return renewed;
    throw invalid(`peers would reject the certificate in ${paths.cert}: ${why}`);
  };
  const current = new Reloadable({ what: "the certificate", paths: [paths.cert, paths.key, paths.ca], read, everyMs });
  const daysLeft = (): number => (current.value.untilMs - Date.now()) / DAY_MS;
  let timer: NodeJS.Timeout | undefined;
  return {
    get value() {
      return current.value;
    },
    get problem() {
      return current.problem;
    },
    expiryWarning: () => (daysLeft() < WARN_DAYS[0] ? expiryText(daysLeft()) : undefined),
    follow(log, onReloaded) {
      let warned = Infinity;
      const checkExpiry = (): void => {
        const due = daysLeft() < 0 ? 0 : (WARN_DAYS.findLast((days) => daysLeft() < days) ?? Infinity);
        if (due < warned) log.write("warn", expiryText(daysLeft()));
        warned = due;
      };
      const why = certificateProblem(current.value, Date.now());
      if (why !== undefined && daysLeft() > 0) log.write("warn", `peers will reject this node's certificate: ${why}`);
      checkExpiry();
      timer = setInterval(checkExpiry, HOUR_MS);
      timer.unref();
      current.follow(log, (renewed) => {
        onReloaded(renewed);
        warned = Infinity;
        checkExpiry();
      });
    },
    stop() {
      clearInterval(timer);
      current.stop();
    },
  };
}

function expiryText(daysLeft: number): string {
  if (daysLeft < 0) return "this node's certificate has expired, so peers and clients reject it; renew it with concord certs";
  const days = Math.floor(daysLeft);
  const left = days === 0 ? `${Math.floor(daysLeft * 24)} hours` : days === 1 ? "1 day" : `${days} days`;
  return `this node's certificate expires in ${left}; renew it with concord certs`;
}
