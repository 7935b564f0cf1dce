/** Three processes of the student's program, with a link for each direction between them. */
import { randomInt } from "node:crypto";
import { isTaken } from "../../up/ports.ts";
import { Link } from "./link.ts";
import { Program } from "./program.ts";

/** Below the ports that systems give to outgoing connections. */
const [PORT_MIN, PORT_MAX] = [20_000, 30_000];

export class StudentCluster {
  readonly nodes: Program[] = [];
  readonly #links: { readonly from: Program; readonly to: Program; readonly link: Link }[] = [];
  readonly #command: readonly string[];

  constructor(command: readonly string[]) {
    this.#command = command;
  }

  /** Starts no process yet. */
  async open(): Promise<void> {
    while (this.nodes.length < 3) {
      const port = randomInt(PORT_MIN, PORT_MAX);
      if (this.nodes.every((node) => node.port !== port) && !(await isTaken(port)))
        this.nodes.push(new Program(`node${this.nodes.length + 1}`, port));
    }
    for (const from of this.nodes)
      for (const to of this.nodes) if (from !== to) this.#links.push({ from, to, link: await Link.open(to.port) });
  }

  get links(): Link[] {
    return this.#links.map(({ link }) => link);
  }

  linksFrom(node: Program): Link[] {
    return this.#links.flatMap(({ from, link }) => (from === node ? link : []));
  }

  linksTo(node: Program): Link[] {
    return this.#links.flatMap(({ to, link }) => (to === node ? link : []));
  }

  start(node: Program): Promise<void> {
    const peers = this.linksFrom(node).map(({ url }) => url);
    return node.start([...this.#command, `--port=${node.port}`, `--peers=${peers.join()}`, "--pingfreq=1", "--timeout=2"]);
  }

  async close(): Promise<void> {
    for (const link of this.links) link.close();
    await Promise.all(this.nodes.map((node) => node.kill()));
  }
}
