/** An etcd cluster that somebody else runs. The node only observes it: its members and its compaction are its operator's job. */
import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import { ConcordError } from "../../core/errors.ts";
import type { AgreementView } from "../../core/interface/status.ts";
import { readTextFile } from "../../net/auth/secret-file.ts";
import { firstExpiry } from "../../net/auth/tls-files.ts";
import { EtcdClient, type EtcdMember, type EtcdStatus } from "../client/client.ts";
import { isEtcdError } from "../client/error.ts";
import { DEFAULT_NAMESPACE } from "../keys/record.ts";
import type { AgreementBackend, Nodes } from "./backend.ts";
import type { AgreeOptions } from "./options.ts";
import { versionProblem } from "./program.ts";
import { hasSpaceAlarm } from "./upkeep.ts";
import { countVoters } from "./view.ts";

const POLL_MS = 1_000;
const CALL = { timeoutMs: 2_000 };

/** Rejects with `invalid` if a file is unusable, or if etcd refuses the login or is too old. An etcd that is down may still come up. */
export async function openExternal(options: AgreeOptions): Promise<AgreementBackend> {
  const { endpoints = [], loginFile } = options;
  const tls = readTls(options);
  const client = new EtcdClient({ endpoints, tls, credentials: loginFile === undefined ? undefined : readLogin(loginFile) });
  const untilMs = tls.cert ? firstExpiry(tls.cert, tls.ca).untilMs : undefined;
  const external = new External(client, options.namespace ?? DEFAULT_NAMESPACE, untilMs);
  const problem = await external.check();
  if (problem === undefined) return external;
  await client.close();
  throw new ConcordError("invalid", `the etcd at ${endpoints.join(", ")} ${problem}`);
}

const CERTIFICATE_HINT = "if etcd requires a client certificate, check --agree-cert and --agree-key";

class External implements AgreementBackend {
  readonly client: EtcdClient;
  readonly certificateUntilMs: number | undefined;
  readonly #namespace: string;
  /** Undefined also if etcd shows it only to root. The releases that do so are all new enough. */
  #status: EtcdStatus | undefined;
  #clusterId: string | undefined;
  #members: readonly EtcdMember[] = [];
  #why: string | undefined;

  constructor(client: EtcdClient, namespace: string, certificateUntilMs: number | undefined) {
    this.certificateUntilMs = certificateUntilMs;
    this.#namespace = namespace;
    this.client = client;
  }

  /** Resolves with a problem that waiting will not solve. */
  async check(): Promise<string | undefined> {
    try {
      this.#status = await this.client.status(CALL).catch((error: unknown) => {
        if (!isEtcdError(error, "denied")) throw error;
        return undefined;
      });
      this.#clusterId = this.#status?.header.clusterId ?? this.#clusterId;
      // A linearizable read finds an address that has a majority, and needs a login if etcd has users.
      this.#clusterId = (await this.client.range({ key: this.#namespace, countOnly: true }, CALL)).header.clusterId;
      this.#members = (await this.client.memberList(CALL)).members;
      this.#why = undefined;
    } catch (error) {
      if (!isEtcdError(error)) throw error;
      this.#why = error.message;
      // With TLS 1.3, a server that misses a client certificate closes the connection after the handshake.
      if (/https:.*(?:other side closed|ECONNRESET|EPIPE|alert)/s.test(error.message)) this.#why += `; ${CERTIFICATE_HINT}`;
      const remedy = error.message.includes("permission denied")
        ? `let its user read and write the prefix ${JSON.stringify(this.#namespace)}, or choose another with --agree-namespace`
        : "give --agree-login-file a file that holds USER:PASSWORD";
      if (error.kind === "denied") return `refuses this node (${error.message}): ${remedy}`;
    }
    return this.#status === undefined ? undefined : versionProblem(this.#status.version);
  }

  async step(nodes: Nodes): Promise<number> {
    const problem = await this.check();
    if (problem !== undefined) this.#why = `etcd ${problem}`;
    nodes.publish({ external: this.#clusterId });
    return POLL_MS;
  }

  view(): AgreementView {
    const status = this.#status;
    const leader = this.#why === undefined ? status?.leader : undefined;
    const members = this.#members.map(({ id, name, isLearner, clientUrls: [url = ""] }) => {
      return { name, url, role: isLearner ? "learner" : id === leader ? "leader" : "voter" } as const;
    });
    const about = status && {
      version: status.version,
      bytes: status.dbSize,
      isFull: hasSpaceAlarm(status),
    };
    return {
      mode: "external",
      group: this.#clusterId,
      hasMajority: this.#why === undefined,
      why: this.#why,
      ...countVoters(members),
      members,
      ...about,
    };
  }

  rivals(nodes: Nodes): string[] {
    const own = this.#clusterId;
    const isRival = ({ member, external = own }: { member?: unknown; external?: string | undefined }) =>
      member !== undefined || (own !== undefined && external !== own);
    return nodes.peers().flatMap(({ name, isUp, report }) => (isUp && isRival(report) ? name : []));
  }

  close(): Promise<void> {
    return this.client.close();
  }
}

function readTls({ caFile, certFile, keyFile }: AgreeOptions) {
  const read = (path: string | undefined): string | undefined => (path === undefined ? undefined : readFileSync(path, "utf8"));
  try {
    const tls = { ca: read(caFile), cert: read(certFile), key: read(keyFile) };
    if (tls.ca?.includes("BEGIN CERTIFICATE") === false) throw new Error(`${caFile} holds no PEM certificate`);
    createSecureContext(tls);
    return tls;
  } catch (error) {
    const problem = `the TLS files for etcd cannot be used (${(error as Error).message})`;
    throw new ConcordError("invalid", `${problem}: --agree-ca, --agree-cert and --agree-key each name a PEM file`);
  }
}

function readLogin(path: string): { readonly user: string; readonly password: string } {
  const [, user, password] = /^([^:\n]+):(.+)[\r\n]*$/.exec(readTextFile(path, "the etcd login file", "owner")) ?? [];
  if (user !== undefined && password !== undefined) return { user, password };
  throw new ConcordError("invalid", `the etcd login file ${path} must hold one line of the form USER:PASSWORD`);
}
