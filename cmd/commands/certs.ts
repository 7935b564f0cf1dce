/** `concord certs`: creates a CA and a certificate for each node, without openssl. Running it again renews the certificates. */
import { readdirSync, statSync } from "node:fs";
import { isIP } from "node:net";
import { domainToASCII } from "node:url";
import { createCommand } from "../cli/command.ts";
import { EXIT, nodeFailure, usageFailure } from "../cli/exit.ts";
import { readCount } from "../cli/settings.ts";
import { table } from "../cli/terminal.ts";

/** Thirteen months, which leaves a margin for yearly renewal. */
const DAYS = "397";
const DAYS_MAX = 3_650;
/** Larger clusters should use their own PKI. */
const HOSTS_MAX = 256;

export const certs = createCommand({
  name: "certs",
  summary: "generates a CA and certificates for nodes",
  details: [
    "Writes ca.crt and ca.key, plus a certificate and a key for each host. Pass those to the node as --tls-cert and --tls-key. A " +
      "host is the name or address in the node's URL. Join several names for one node with +. Every certificate is also valid for " +
      "localhost, for health checks.",
    "If the folder already contains a CA, the command uses it to renew the certificates. Running nodes reload the files within " +
      "seconds. Do not copy ca.key to the nodes: anyone who has it can create a trusted peer.",
  ],
  args: {
    out: { type: "string", valueHint: "certs", default: "certs", description: "The output folder. Created if missing." },
    hosts: {
      type: "string",
      valueHint: "n1.example.org,n2.example.org",
      description: "Comma-separated hosts, one per node. Default: server.crt and server.key, for localhost.",
    },
    days: {
      type: "string",
      valueHint: DAYS,
      default: DAYS,
      description: "Validity of the node certificates, in days. The CA is valid for ten years.",
    },
  },
  lists: ["hosts"],
  examples: [
    ["concord certs", "try TLS on this machine"],
    ["concord certs --out=certs --hosts=n1.example.org,n2.example.org,10.0.0.3", "create certificates for three nodes"],
    ["concord certs --hosts=n1.example.org+10.0.0.1,n2.example.org+10.0.0.2", "two nodes, each reachable by name and by address"],
  ],
  async run({ out, hosts: hostsText, days: daysText }, { stdout }) {
    const hosts = readHosts(hostsText ?? defaultHost(out));
    const days = readCount("days", daysText, 1, DAYS_MAX);
    if (out === "") throw usageFailure("--out must be the name of a folder");
    const { fillCertificateFolder, OWN_NAMES } = await import("../../lib/net/auth/certificate-folder.ts");
    const names = hosts.map((some) => [...new Set([...some, ...OWN_NAMES])]);
    const files = await fillCertificateFolder(out, names, days, Date.now(), hostsText === undefined ? "server" : undefined).catch(
      (error: unknown) => {
        throw nodeFailure(error);
      },
    );
    const caDays = Math.round((files.caUntilMs - Date.now()) / 86_400_000);
    const validity = caDays < days ? `${caDays} days, until the CA expires` : `${days} days`;
    const rows = [
      [files.ca, `the CA, for --tls-ca of every node and client${files.isNew ? "" : " (unchanged)"}`],
      [files.caKey, "signs new certificates: keep it away from the nodes"],
      ...files.certificates.flatMap(({ host, cert, key }) => [
        [cert, `for the node at ${host}, valid for ${validity}`],
        [key, "its key"],
      ]),
    ];
    stdout.write(`${table(rows).join("\n")}\n`);
    return EXIT.done;
  },
});

/** Somebody who forgets --hosts at a renewal must not believe that the nodes' certificates are new. */
function defaultHost(folder: string): string {
  const others = (statSync(folder, { throwIfNoEntry: false })?.isDirectory() === true ? readdirSync(folder) : []).filter((name) =>
    /^(?!(?:ca|server)\.crt$).*\.crt$/.test(name),
  );
  if (others.length === 0) return "localhost";
  throw usageFailure(`--hosts is missing, and ${folder} holds ${others.join(", ")}: name the hosts to renew or add`);
}

function readHosts(text: string): string[][] {
  const parts = text.split(",").map((part) => part.trim());
  const named = parts.filter((part) => part !== "").map((part) => part.split("+").map((name) => readHostName(name.trim())));
  const hosts = [...new Map(named.map((names) => [names[0]!, names])).values()];
  if (hosts.length === 0) throw usageFailure("--hosts is empty: use --hosts=localhost, or the host names in the nodes' URLs");
  if (hosts.length > HOSTS_MAX) throw usageFailure(`--hosts lists ${hosts.length} hosts; the limit is ${HOSTS_MAX}`);
  return hosts;
}

function readHostName(text: string): string {
  const bare = text.replace(/^\[(.*)\]$/, "$1");
  if (isIP(bare) !== 0) return bare;
  const ascii = domainToASCII(bare);
  if (/^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/.test(ascii) && !ascii.includes("..") && ascii.length <= 253 && ascii !== "ca") return ascii;
  throw usageFailure(`--hosts: ${JSON.stringify(text)} is not a host name or IP address: leave out http:// and the port`);
}
