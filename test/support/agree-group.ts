/** Real nodes that run their own etcd members, with `lock:` agreed. */
import { rm } from "node:fs/promises";
import type { AgreementView } from "../../lib/core/interface/status.ts";
import { needTool } from "../torture/tools.ts";
import { freePort, isFree } from "./ports.ts";
import { startProcessCluster } from "./process-clusters.ts";
import { NodeProcess, type LaunchOptions, type ProcessOptions } from "./processes.ts";
import type { Teardown } from "./teardown.ts";
import { waitFor } from "./wait.ts";

needTool("etcd");

export class AgreeNode extends NodeProcess {
  /** The port of its etcd member. */
  etcdPort = 0;

  constructor(t: Teardown, port: number, options: ProcessOptions) {
    super(t, port, options);
    // A node that stops cleanly ends its etcd first, which would otherwise write into the folder during its removal.
    t.teardown(() => this.end("SIGTERM"));
  }

  override async launch(options?: LaunchOptions): Promise<void> {
    this.etcdPort ||= await freePort();
    await super.launch(options);
  }

  etcdPid(): Promise<number> {
    return waitFor(`the etcd of ${this.name}`, async () => (await this.view())?.pid, { nodes: [this] });
  }

  get folder(): string {
    return this.options.folder!;
  }

  async view(): Promise<AgreementView | undefined> {
    return (await this.client.status().catch(() => undefined))?.agreement;
  }

  async attention(): Promise<string> {
    return (await this.client.status().catch(() => undefined))?.attention?.join("\n") ?? "";
  }

  async send(method: string, path: string, body?: unknown): Promise<{ readonly status: number; readonly text: string }> {
    const response = await fetch(this.url + path, { method, ...(body !== undefined && { body: JSON.stringify(body) }) });
    return { status: response.status, text: await response.text() };
  }

  async wipe(): Promise<void> {
    await this.kill();
    await rm(this.folder, { recursive: true });
  }

  /** Kills only the node, and waits until its etcd has noticed. */
  async kill(): Promise<void> {
    await this.end("SIGKILL");
    await waitFor(`the etcd of ${this.name} to end with its node`, () => isFree(this.etcdPort));
  }

  protected override flags(): string[] {
    return [...super.flags(), "--agree", `--agree-listen=${this.etcdPort}`, "--merge=lock:=agreed"];
  }
}

export class AgreeGroup {
  readonly #t: Teardown;
  readonly #flags: readonly string[];
  #created = 0;
  /** Every key that `write` has stored. */
  readonly #written: string[] = [];

  private constructor(t: Teardown, flags: readonly string[]) {
    this.#t = t;
    this.#flags = flags;
  }

  /** Starts `count` nodes at once. They list each other as peers. */
  static async start(t: Teardown, count: number, flags: readonly string[] = []): Promise<[AgreeGroup, ...AgreeNode[]]> {
    const group = new AgreeGroup(t, flags);
    const nodes = await group.#start(count, []);
    await group.settled(nodes);
    return [group, ...nodes];
  }

  /** Starts another node, which joins through `via` or else runs alone. */
  async add(via?: AgreeNode): Promise<AgreeNode> {
    return (await this.#start(1, via === undefined ? [] : [`--join=${via.url}`]))[0]!;
  }

  /** Waits until all of `nodes` serve one group with this many voters, all of them up. Returns the first node's view. */
  settled(nodes: readonly AgreeNode[], voters = nodes.length): Promise<AgreementView> {
    const poll = async () => {
      const views = await Promise.all(nodes.map((node) => node.view()));
      const isWhole = (view: AgreementView | undefined) =>
        view?.hasMajority === true && view.voters === voters && view.members.filter(({ isUp }) => isUp).length === voters;
      const isSame = (view: AgreementView | undefined) => view?.group === views[0]?.group && view?.leader === views[0]?.leader;
      return views.every((view) => isWhole(view) && isSame(view)) && views[0];
    };
    return waitFor(`a group of ${voters} voters`, poll, { nodes });
  }

  /** Creates a new agreed key. An attempt that fails, as during an election, is followed by one with another key. */
  async write(node: AgreeNode): Promise<void> {
    const attempt = async () => {
      const key = `lock:${this.#created++}`;
      return (await node.send("POST", "/key", { [key]: key })).status === 200 && key;
    };
    this.#written.push(await waitFor(`a write on ${node.name}`, attempt, { nodes: [node] }));
  }

  /** Writes on the first node. Then throws unless every node returns every key written so far. */
  async check(nodes: readonly AgreeNode[]): Promise<void> {
    await this.write(nodes[0]!);
    for (const node of nodes) {
      for (const key of this.#written) {
        const read = () => node.send("GET", `/key/${key}`).then((answer) => answer.status !== 503 && answer);
        const { text } = await waitFor(`a read on ${node.name}`, read, { nodes });
        if (text !== JSON.stringify({ [key]: key })) throw new Error(`${node.name} returns ${text} for ${key}`);
      }
    }
  }

  async #start(count: number, more: readonly string[]): Promise<readonly AgreeNode[]> {
    const options = { count, Node: AgreeNode, timeout: 15, flags: [...this.#flags, ...more] };
    return (await startProcessCluster(this.#t, { ...options, each: () => ({ name: `n${++this.#created}` }) })).nodes;
  }
}
