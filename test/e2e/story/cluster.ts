/** The guide's three machines, and the procedures that several chapters of the story use. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../support/launch.ts";
import type { Site } from "../../torture/site.ts";
import { exampleIn, follow, spanIn } from "./guide.ts";
import { copy, Host, nameMachines, Server } from "./hosts.ts";

export const NAMES = ["n1", "n2", "n3"] as const;

export const TARBALL = spanIn("deploying", ".tgz");

/** The shipped file, changed as its first line and from-redis.md say. */
function settingsOf(name: string): string {
  const shipped = readFileSync(join(ROOT, "examples/operate/node.env"), "utf8");
  const swap = (line: string): string => line.replaceAll(/\bn\d\b/g, (one) => (one === "n1" ? name : one === name ? "n1" : one));
  return shipped.replaceAll(/^CONCORD_(?:ID|ADDRESS|PEERS)=.*/gm, swap) + `${spanIn("from-redis", "CONCORD_PRIMARY")}\n`;
}

export class Cluster {
  /** The reader's own machine. */
  readonly desk: Host;
  readonly servers: Server[] = [];
  readonly #home: string;
  readonly #site: Site;

  constructor(home: string, site: Site) {
    this.#home = home;
    this.#site = site;
    this.desk = new Host(home, join(home, "desk"));
    nameMachines(home, Object.fromEntries(NAMES.map((name, at) => [name, site.machines[at]!.address])));
  }

  /** Installs a node on a new machine, which takes the place of any earlier one. */
  async install(name: string): Promise<void> {
    const at = NAMES.findIndex((one) => one === name);
    const server = await Server.boot(this.#home, name, this.#site.machines[at]!);
    this.servers[at] = server;
    const certificates = ["ca.crt", `${name}.example.org.crt`, `${name}.example.org.key`].map((file) => `certs/${file}`);
    copy(this.desk, server, TARBALL, "cluster.key", "tokens", ...certificates);
    cpSync(join(ROOT, "examples/operate/concord.service"), join(server.folder, "concord.service"));
    writeFileSync(join(server.folder, "node.env"), settingsOf(name));
    await follow(server, "deploying", "useradd", name);
  }

  setVariables(): void {
    this.desk.profile = exampleIn("deploying", "export CONCORD_NODE").text;
  }

  async untilAllCount(): Promise<void> {
    await follow(this.desk, "from-redis", "concord status");
  }

  async untilHealthy(): Promise<void> {
    await this.untilAllCount();
    await follow(this.desk, "deploying", "concord doctor");
  }

  async untilReady({ name }: Server): Promise<void> {
    await follow(this.desk, "retries", "/readyz", name);
  }

  async roles(): Promise<{ readonly primary: Server; readonly follower: Server }> {
    const [host] = (await follow(this.desk, "from-redis", "get-master-addr-by-name")).split("\n");
    const isPrimary = ({ url }: Server): boolean => new URL(url).hostname === host;
    return { primary: this.servers.find(isPrimary)!, follower: this.servers.findLast((server) => !isPrimary(server))! };
  }

  /** `restart` is the second step of restarting.md. */
  async rollingRestart(restart: (server: Server) => Promise<unknown>, servers = this.servers): Promise<void> {
    for (const server of servers) {
      await follow(this.desk, "restarting", "may-stop", server.name);
      await restart(server);
      await this.untilReady(server);
    }
  }
}
