/**
 * A real browser for the web page tests: Debian's Chromium, driven by playwright-core. Set TEST_BROWSER to use another executable. If there
 * is none, test/torture/tools.ts installs it or fails with the name of the package.
 */
import { spawnSync } from "node:child_process";
import type { ExecutionContext } from "ava";
import { chromium, type BrowserContext, type Page } from "playwright-core";
import { needTool } from "../torture/tools.ts";

/** Disables background network traffic and spare processes. */
const QUIET = [
  ...["background-networking", "component-update", "sync", "quic", "gpu", "software-rasterizer", "extensions"].map(
    (what) => `--disable-${what}`,
  ),
  "--disable-features=SpareRendererForSitePerProcess,Translate,OptimizationHints,MediaRouter",
  "--renderer-process-limit=1",
];

/** Only catches a hang: a busy machine is many times slower than an idle one. */
const WAIT_MS = 60_000;

export interface OpenedPage {
  readonly page: Page;
  /** Page errors and content security policy violations. */
  readonly faults: string[];
}

export async function openPage(t: ExecutionContext, url: string): Promise<OpenedPage> {
  const context = await openBrowser();
  t.teardown(() => context.browser()?.close());
  const page = await context.newPage();
  page.setDefaultTimeout(WAIT_MS);
  const faults: string[] = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("console", (message) => {
    // The browser logs every error response and unreachable node. The page handles those.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) faults.push(message.text());
  });
  await page.goto(url);
  return { page, faults };
}

export async function openBrowser(): Promise<BrowserContext> {
  // Chromium's sandbox does not work as root.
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
    // Prefer the headless shell, which installs and runs faster.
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
