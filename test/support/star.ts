/** Stars of `concord serve` processes. Each spoke advertises a port on which nothing listens, so nobody can dial it. */
import { join } from "node:path";
import { freePorts } from "./ports.ts";
import { NodeProcess, type ProcessOptions } from "./processes.ts";
import { SlowLink, type LinkShape } from "./slow-link.ts";
import { temporaryFolder, type Teardown } from "./teardown.ts";
import { waitFor } from "./wait.ts";

export interface StarOptions extends Pick<ProcessOptions, "program" | "flags" | "pingfreq" | "timeout"> {
  readonly hubs?: number;
  readonly spokes: number;
  /** Puts a link of this shape in front of the first hub. */
  readonly link?: LinkShape;
  /** The hubs can dial the spokes after all, over links of the same shape. */
  readonly isDirect?: boolean;
  /** All spokes advertise localhost with the first hub's port, as they do by default. */
  readonly sharesAddress?: boolean;
  readonly scheme?: "http" | "https";
}

export interface Star {
  readonly hubs: readonly NodeProcess[];
  readonly spokes: readonly NodeProcess[];
  readonly nodes: readonly NodeProcess[];
  /** The hub's first. */
  readonly links: readonly SlowLink[];
}

/** The nodes are hub1, hub2, shop1, shop2 and so on. Does not start them. */
export async function createStar(t: Teardown, options: StarOptions): Promise<Star> {
  const {
    hubs: hubCount = 1,
    spokes: spokeCount,
    link,
    isDirect = false,
    sharesAddress = false,
    scheme = "http",
    flags = [],
    ...common
  } = options;
  const count = hubCount + spokeCount;
  const ports = await freePorts(count + spokeCount);
  const linked = link === undefined ? [] : ports.slice(0, isDirect ? count : 1);
  const links = await Promise.all(linked.map((port) => SlowLink.open(t, port, link)));
  const urlAt = (at: number) => `${scheme}://127.0.0.1:${links[at]?.port ?? ports[at < hubCount || isDirect ? at : at + spokeCount]}`;
  const peers = Array.from({ length: hubCount }, (_, at) => urlAt(at));
  const home = await temporaryFolder(t);
  const nodes = ports.slice(0, count).map((port, at) => {
    const name = at < hubCount ? `hub${at + 1}` : `shop${at - hubCount + 1}`;
    const role = at < hubCount ? { peers, flags } : { flags: [...flags, `--join=${peers.join(",")}`] };
    const address = sharesAddress && at >= hubCount ? `http://localhost:${ports[0]}` : urlAt(at);
    return new NodeProcess(t, port, { ...common, ...role, name, folder: join(home, name), address });
  });
  return { hubs: nodes.slice(0, hubCount), spokes: nodes.slice(hubCount), nodes, links };
}

export async function startStar(t: Teardown, options: StarOptions): Promise<Star> {
  const star = await createStar(t, options);
  // One after the other, because twenty processes that start together starve each other.
  for (const node of star.nodes) await node.start();
  await allAlive(star.nodes);
  return star;
}

/** Waits until each node shows all the others as alive, directly or through a relay. */
export async function allAlive(nodes: readonly NodeProcess[]): Promise<void> {
  const isWhole = async (node: NodeProcess): Promise<boolean> => {
    const alive = (await node.status())?.peers.filter(({ status }) => status === "alive").map(({ name }) => name);
    return nodes.every((other) => other === node || alive?.includes(other.name));
  };
  for (const node of nodes) await waitFor(`${node.name} to show all members as alive`, () => isWhole(node), { nodes: [node] });
}

/** JSON of about 350 bytes, as a till writes it. */
export function order(number: number): { key: string; value: unknown } {
  const random = (salt: number, below: number) => (Math.imul(number + 1, 2_654_435_761 + 40_503 * salt) >>> 8) % below;
  const items = [1, 2, 3].map((at) => ({
    sku: `SKU-${random(at, 90_000) + 10_000}`,
    quantity: random(at + 3, 5) + 1,
    cents: random(at + 6, 9_999),
  }));
  const createdAt = new Date(1_800_000_000_000 + 7_919 * number).toISOString();
  const payment = { method: ["card", "cash", "voucher"][random(10, 3)], reference: random(11, 16_000_000).toString(16) };
  return {
    key: `order/${number}`,
    value: { number, createdAt, customer: `customer-${random(12, 50_000)}`, status: "paid", items, payment },
  };
}
