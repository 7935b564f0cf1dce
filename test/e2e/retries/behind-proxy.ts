/** For a child in new namespaces: nodes with TLS behind a shipped proxy. Its arguments are `nginx` or `haproxy`, and a folder with the certificate `store`. */
import { spawn } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { Agent, request, type RequestOptions } from "node:https";
import { text as textOf } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { isListening, shippedConfiguration, startNginx } from "../../support/nginx.ts";
import { NodeProcess } from "../../support/processes.ts";
import type { Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";

export const [proxy, certs] = process.argv.slice(2);

const withTls = (text: string): string => text.replaceAll("http://", "https://");

export class TlsNode extends NodeProcess {
  override get url(): string {
    return withTls(super.url);
  }

  protected override flags(): string[] {
    return [...super.flags().map(withTls), `--tls-cert=${certs}/store.crt`, `--tls-key=${certs}/store.key`, `--tls-ca=${certs}/ca.crt`];
  }
}

/** Only the nodes' addresses and the folder of the certificates differ from the shipped file. */
export async function startProxy(t: Teardown, nodes: readonly NodeProcess[]): Promise<void> {
  const config = (await shippedConfiguration(proxy === "nginx" ? "nginx.conf" : "haproxy.cfg"))
    .replace(/n(\d)\.example\.org:8001/g, (_, n: string) => new URL(nodes[Number(n) - 1]!.url).host)
    .replaceAll("/etc/concord", certs!);
  if (proxy === "nginx") return void (await startNginx(t, config, 443));
  await writeFile(`${certs}/store.pem`, await Promise.all(["crt", "key"].map((ending) => readFile(`${certs}/store.${ending}`))));
  await writeFile(`${certs}/haproxy.cfg`, config);
  const haproxy = spawn(needTool("haproxy"), ["-db", "-f", `${certs}/haproxy.cfg`], { stdio: ["ignore", "ignore", "inherit"] });
  t.teardown(() => haproxy.kill("SIGKILL"));
  await waitFor("HAProxy", () => isListening(443));
}

export interface Answer {
  readonly status: number;
  readonly text: string;
}

/** `bodyAfterMs`: the pause between the headers and the body. */
export function ask(agent: Agent, options: RequestOptions, body?: string, bodyAfterMs = 0): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const sent = request({ host: "127.0.0.1", agent, ...options }, (incoming) => {
      textOf(incoming).then((text) => resolve({ status: incoming.statusCode!, text }), reject);
    });
    sent.on("error", reject);
    if (bodyAfterMs === 0) return void sent.end(body);
    sent.flushHeaders();
    void sleep(bodyAfterMs).then(() => sent.end(body));
  });
}

/** The proxies choose a node by the client's address. Resolves with three clients for each node. */
export async function clientsOf(nodes: readonly NodeProcess[]): Promise<Agent[][]> {
  const clients = nodes.map((): Agent[] => []);
  for (let last = 2; clients.some(({ length }) => length < 3); last++) {
    const agent = new Agent({ keepAlive: true, localAddress: `127.0.0.${last}` });
    const { name } = JSON.parse((await ask(agent, { path: "/status" })).text) as { readonly name: string };
    clients[nodes.findIndex((node) => node.name === name)]!.push(agent);
  }
  return clients;
}

export async function isAt(agent: Agent, { name }: NodeProcess): Promise<boolean> {
  return (await ask(agent, { path: "/status" }).catch(() => undefined))?.text.includes(`{"name":"${name}"`) === true;
}
