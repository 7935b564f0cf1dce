/** Opens the See view in a real browser, for nodes in this process. */
import type { ExecutionContext } from "ava";
import type { Page } from "playwright-core";
import type { NodePlan } from "../../cmd/commands/up/plan.ts";
import { startPageServer } from "../../cmd/commands/up/server.ts";
import { createSupervisor } from "../../cmd/commands/up/supervisor.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { openPage } from "../support/browser.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { freePorts } from "../support/ports.ts";

export const [PROJECTOR, PHONE, SMALL, LAPTOP] = [
  { width: 1280, height: 720 },
  { width: 390, height: 844 },
  { width: 1024, height: 768 },
  { width: 1440, height: 900 },
];

/** Cuts are only recorded here. browser.test.ts cuts the links of real processes. One node can be added. */
export async function openStage(
  t: ExecutionContext,
  count: number,
  options: Partial<ServeOptions> | ((name: string) => Partial<ServeOptions>) = {},
  whenReady?: (nodes: readonly TestNode[]) => Promise<void>,
) {
  const ports = (await freePorts(count + 1)).toSorted((a, b) => a - b);
  const optionsOf = typeof options === "function" ? options : () => options;
  const plans = ports.map((port, at): NodePlan => {
    const name = `node${at + 1}`;
    return { name, port, url: `http://localhost:${port}`, folder: undefined, zone: optionsOf(name).zone, argv: [], commandLine: "" };
  });
  const first = plans.slice(0, count);
  const peers = first.map(({ url }) => url);
  const startNode = (plan: NodePlan) =>
    startTestNode(t, { port: plan.port, peers, name: plan.name, timeoutMs: 60_000, ...optionsOf(plan.name) });
  const nodes = await Promise.all(first.map(startNode));
  const cuts = new Map<string, readonly number[]>();
  const ends = new Map<string, () => void>();
  const supervisor = createSupervisor({
    plans: first,
    planNext: (at) => plans[at],
    start: (plan) => ({
      plan,
      pid: process.pid,
      listening: first.includes(plan) ? Promise.resolve() : startNode(plan).then((node) => void nodes.push(node)),
      ended: new Promise((resolve) => ends.set(plan.name, () => resolve({ exitCode: 0, signal: null }))),
      hasEnded: false,
      kill: () => false,
      cut: async (cutPorts) => void cuts.set(plan.name, cutPorts),
    }),
    stop: ({ plan }) => nodes[plans.indexOf(plan)]!.stop().then(ends.get(plan.name)),
    onLost: () => undefined,
  });
  const server = await startPageServer(supervisor, 0, t.log);
  t.teardown(() => server.close());
  await until("all are connected", () => nodes.every(({ lines }) => lines.some((line) => line.includes("All peers are up"))), nodes);
  await whenReady?.(nodes);
  const opened = await openPage(t, server.url);
  await opened.page.setViewportSize(PROJECTOR);
  await opened.page.locator(".node").first().waitFor();
  return { ...opened, nodes, ports, cuts, supervisor };
}

export const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });

/** A key in the list of the Keys view. */
export const keyRow = (page: Page, name: string) =>
  page.getByRole("treeitem").filter({ has: page.locator(".name bdi").and(page.getByText(name, { exact: true })) });

/** Skips the slow playback until the elements are there. Meanwhile it ticks the given nodes. */
export function showLatest(page: Page, selector: string, count: number, nodes: readonly TestNode[] = []): Promise<void> {
  const isShown = async (): Promise<boolean> => {
    await page.getByRole("slider").press("End");
    return (await page.locator(selector).count()) === count;
  };
  return until(`${count} of ${selector}`, isShown, nodes);
}
