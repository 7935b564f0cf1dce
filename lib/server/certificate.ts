/**
 * This node's certificate: reloads it when its files change, and warns before it expires.
 *
 * A renewal is tried first. It never replaces a certificate that works where the renewal fails, because the node would be isolated within
 * seconds. At startup there is nothing to fall back on, so such a certificate is used with a warning.
 */
import { readTlsFiles, type TlsIdentity, type TlsPaths } from "../net/auth/tls-files.ts";
import { CERTIFICATE_USES, tryCertificate, type CertificateUse } from "../net/auth/tls-trial.ts";
import { invalid } from "../net/auth/secret-file.ts";
import type { Log } from "../core/ports.ts";
import { Reloadable } from "./reloadable.ts";
import { DAY_MS } from "../core/durations.ts";

/** Why a renewal is not loaded: its files cannot be read, or it fails in one use. */
export const RENEWAL_FAULTS = ["files", ...CERTIFICATE_USES] as const;

export type RenewalFault = (typeof RENEWAL_FAULTS)[number];

/** How the node uses its certificate. */
export interface CertificateUser {
  /** The node's URL. */
  readonly address: string;
  /** Without that, peers may know the node by another name. */
  readonly isAddressGiven: boolean;
  /** Whether it connects to a peer or a broker. A single node may have a certificate that is only for servers. */
  isClient(): boolean;
}

export interface Certificate {
  readonly value: TlsIdentity;
  /** Why the files on disk are not in use. */
  readonly problem: string | undefined;
  readonly fault: RenewalFault | undefined;
  /** About a near expiry, and a name that does not match the node's address. */
  warnings(): string[];
  follow(log: Log, user: CertificateUser, onReloaded: (renewed: TlsIdentity) => void): void;
  stop(): void;
}

const REJECTED = "peers will reject this node's certificate";

/** A refused renewal is tried again this often: it may become valid, or the old certificate may expire. */
const CHECK_EVERY_MS = 60_000;

/** The log warns once at each of these thresholds, in days before the expiry. */
const WARN_DAYS = [30, 7, 1] as const;

/** Throws `invalid` if the TLS files cannot be loaded. */
export function openCertificate(paths: TlsPaths, everyMs?: number): Certificate {
  let failedUse: CertificateUse | undefined;
  const read = (): TlsIdentity => {
    try {
      return readTlsFiles(paths);
    } catch (error) {
      failedUse = undefined;
      throw error;
    }
  };
  const checkRenewal = async (renewed: TlsIdentity, user: CertificateUser): Promise<void> => {
    const [before, after] = [await failuresOf(current.value, user), await failuresOf(renewed, user)];
    // Nobody can connect to this node, so any renewal is worth a try.
    if (before.has("server")) return;
    const broken = [...after.keys()].find((use) => !before.has(use));
    if (broken === undefined) return;
    failedUse = broken;
    throw invalid(`peers would reject the certificate in ${paths.cert}: ${after.get(broken)}`);
  };
  const current = new Reloadable({ what: "the certificate", paths: [paths.cert, paths.key, paths.ca], read, everyMs });
  const daysLeft = (): number => (current.value.untilMs - Date.now()) / DAY_MS;
  const expiry = (): string => expiryText(daysLeft(), current.value.expiringCa);
  let misnamed: string | undefined;
  let timer: NodeJS.Timeout | undefined;
  return {
    get value() {
      return current.value;
    },
    get problem() {
      return current.problem;
    },
    get fault() {
      return current.problem === undefined ? undefined : (failedUse ?? "files");
    },
    warnings: () => [...(daysLeft() < WARN_DAYS[0] ? [expiry()] : []), ...(misnamed === undefined ? [] : [misnamed])],
    follow(log, user, onReloaded) {
      let warned = Infinity;
      const checkExpiry = (): void => {
        const due = daysLeft() < 0 ? 0 : (WARN_DAYS.findLast((days) => daysLeft() < days) ?? Infinity);
        if (due < warned) log.write("warn", expiry());
        warned = due;
      };
      const warnIfRejected = async (): Promise<void> => {
        const failures = await failuresOf(current.value, user);
        const why = failures.get("server") ?? failures.get("client");
        if (why !== undefined && daysLeft() > 0) log.write("warn", `${REJECTED}: ${why}`);
        const wrongName = user.isAddressGiven ? failures.get("name") : undefined;
        misnamed = wrongName && `${REJECTED}: ${wrongName}; correct --address, or run concord certs --hosts with that name`;
        if (misnamed !== undefined) log.write("warn", misnamed);
      };
      void warnIfRejected();
      checkExpiry();
      const checkAgain = (): void => {
        checkExpiry();
        if (current.problem !== undefined) current.reload();
      };
      timer = setInterval(checkAgain, everyMs ?? CHECK_EVERY_MS).unref();
      const use = (renewed: TlsIdentity): void => {
        onReloaded(renewed);
        warned = Infinity;
        checkExpiry();
        void warnIfRejected();
      };
      current.follow(log, use, (renewed) => checkRenewal(renewed, user));
    },
    stop() {
      clearInterval(timer);
      current.stop();
    },
  };
}

/** The uses that this node has for the certificate and in which it fails, each with the reason. */
async function failuresOf(identity: TlsIdentity, user: CertificateUser): Promise<Map<CertificateUse, string>> {
  const trial = await tryCertificate(identity, new URL(user.address).hostname.replace(/^\[|\]$/g, ""));
  const failing = CERTIFICATE_USES.filter((use) => trial[use] !== undefined && (use !== "client" || user.isClient()));
  return new Map(failing.map((use) => [use, trial[use]!]));
}

/** The certificate for an external etcd is read only at the start. */
export function etcdCertificateWarnings(untilMs = Infinity): string[] {
  if (untilMs - Date.now() >= WARN_DAYS[0] * DAY_MS) return [];
  return [`--agree-cert or its CA is valid only until ${new Date(untilMs).toISOString()}; replace it, and restart this node`];
}

function expiryText(daysLeft: number, ca: string | undefined): string {
  const what = ca === undefined ? "this node's certificate" : `the certificate of this node's CA (${ca})`;
  const cure = ca === undefined ? "renew it with concord certs" : "replace it: see examples/manual/rotating-secrets.md";
  if (daysLeft < 0) return `${what} has expired, so peers and clients reject it; ${cure}`;
  const days = Math.floor(daysLeft);
  const left = days === 0 ? `${Math.floor(daysLeft * 24)} hours` : days === 1 ? "1 day" : `${days} days`;
  return `${what} expires in ${left}; ${cure}`;
}
