/**
 * A real browser for the tests of the page: Debian's Chromium, driven by playwright-core, which brings none of its own. TEST_BROWSER names another one. Where there is
 * none it is installed if that may be (torture/tools.ts), and otherwise the tests fail and say what to install.
 */
import { spawnSync } from "node:child_process";
import type { ExecutionContext } from "ava";
import { chromium, type BrowserContext, type Page } from "playwright-core";
import { needTool } from "../torture/tools.ts";

/** It asks nobody on the network for anything by itself, and keeps no process ready that nobody asked for. */
const QUIET = [
  ...["background-networking", "component-update", "sync", "quic", "gpu", "software-rasterizer", "extensions"].map(
    (what) => `--disable-${what}`,
  ),
  "--disable-features=SpareRendererForSitePerProcess,Translate,OptimizationHints,MediaRouter",
  "--renderer-process-limit=1",
];

/** Only for what does not come about at all: a busy machine takes many times as long as an idle one. */
const WAIT_MS = 60_000;

export interface OpenedPage {
  readonly page: Page;
  /** What went wrong in it: errors, and what its policy has refused. */
  readonly faults: string[];
}

/** Of those tests that run side by side, the first opens the browser and the last closes it: to start one takes seconds. */
let browser: Promise<BrowserContext> | undefined;
let users = 0;

export async function openPage(t: ExecutionContext, url: string): Promise<OpenedPage> {
  users++;
  const opened = (browser ??= openBrowser());
  t.teardown(async () => {
    const context = await opened;
    if (--users > 0) return;
    browser = undefined;
    await context.browser()?.close();
  });
  const page = await (await opened).newPage();
  t.teardown(() => page.close());
  page.setDefaultTimeout(WAIT_MS);
  const faults: string[] = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("console", (message) => {
    // The browser notes each answer over 399, and each node that is away: the page shows them.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) faults.push(message.text());
  });
  await page.goto(url);
  return { page, faults };
}

/** With one context for all pages: each would have processes of its own. The page under test stores nothing that another could find. */
async function openBrowser(): Promise<BrowserContext> {
  // Chromium does not run as root in its own sandbox.
  const flags = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
  const started = await chromium.launch({ executablePath: findBrowser(), args: [...QUIET, "--no-first-run", ...flags], timeout: WAIT_MS });
  return started.newContext({
    viewport: { width: 1280, height: 860 },
    reducedMotion: "reduce",
    permissions: ["clipboard-read", "clipboard-write"],
  });
}

export function findBrowser(): string {
  const named = process.env["TEST_BROWSER"];
  if (named !== undefined) return named;
  const find = (): string | undefined => {
    // The first is Chromium without its windows and menus, and takes less time to install and to run.
    const names = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];
    const found = spawnSync("sh", ["-c", names.map((name) => `command -v ${name}`).join(" || ")], { encoding: "utf8" });
    return found.status === 0 ? found.stdout.trim() : undefined;
  };
  const here = find();
  if (here !== undefined) return here;
  try {
    needTool("chromium-headless-shell");
  } catch {
    needTool("chromium");
  }
  return find()!;
}
