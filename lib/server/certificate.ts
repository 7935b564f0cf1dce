/**
 * This node's certificate: read again when its files change, and watched for its end.
 *
 * Files that peers would refuse (expired, or signed by another CA) do not replace good ones: the node would be alone within seconds. At the start they
 * are taken as they are, with a warning, since a node without any certificate would be no better.
 */
import { readTlsFiles, whyRefused, type TlsIdentity, type TlsPaths } from "../net/auth/tls-files.ts";
import { invalid } from "../net/auth/secret-file.ts";
import type { Log } from "../core/ports.ts";
import { Current } from "./reloadable.ts";

export interface Certificate {
  readonly value: TlsIdentity;
  /** Why the files of now are not in use. */
  readonly problem: string | undefined;
  /** What a person should do about its end; undefined when that is far. */
  ending(): string | undefined;
  follow(log: Log, onTaken: (renewed: TlsIdentity) => void): void;
  stop(): void;
}

const DAY_MS = 86_400_000;
const HOUR_MS = 3_600_000;

/** The log warns when so many days are left: for whoever reads it once a week, and for whoever did not. */
const WARN_DAYS = [30, 7, 1] as const;

/** Throws `invalid`. */
export function openCertificate(paths: TlsPaths): Certificate {
  const read = (before?: TlsIdentity): TlsIdentity => {
    const renewed = readTlsFiles(paths);
    const why = whyRefused(renewed, Date.now());
    if (why === undefined || before === undefined || whyRefused(before, Date.now()) !== undefined) return renewed;
    throw invalid(`peers would refuse the certificate in ${paths.cert}: ${why}`);
  };
  const current = new Current({ what: "the certificate", paths: [paths.cert, paths.key, paths.ca], read });
  const daysLeft = (): number => (current.value.untilMs - Date.now()) / DAY_MS;
  let timer: NodeJS.Timeout | undefined;
  return {
    get value() {
      return current.value;
    },
    get problem() {
      return current.problem;
    },
    ending: () => (daysLeft() < WARN_DAYS[0] ? endText(daysLeft()) : undefined),
    follow(log, onTaken) {
      let warned = Infinity;
      const look = (): void => {
        const due = daysLeft() < 0 ? 0 : (WARN_DAYS.findLast((days) => daysLeft() < days) ?? Infinity);
        if (due < warned) log.write("warn", endText(daysLeft()));
        warned = due;
      };
      const why = whyRefused(current.value, Date.now());
      if (why !== undefined && daysLeft() > 0) log.write("warn", `peers refuse this node's certificate: ${why}`);
      look();
      timer = setInterval(look, HOUR_MS);
      timer.unref();
      current.follow(log, (renewed) => {
        onTaken(renewed);
        warned = Infinity;
        look();
      });
    },
    stop() {
      clearInterval(timer);
      current.stop();
    },
  };
}

function endText(daysLeft: number): string {
  if (daysLeft < 0) return "this node's certificate has expired: peers and clients refuse it; make new ones with concord certs";
  const days = Math.floor(daysLeft);
  const left = days === 0 ? `${Math.floor(daysLeft * 24)} hours` : days === 1 ? "1 day" : `${days} days`;
  return `this node's certificate expires in ${left}; make new ones with concord certs`;
}
