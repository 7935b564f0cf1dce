/**
 * A real browser for the web page tests: Debian's Chromium, driven by playwright-core. Set TEST_BROWSER to use another executable. If there
 * is none, test/torture/tools.ts installs it or fails with the name of the package.
 */
import type { ExecutionContext } from "ava";
import { chromium, type BrowserContext, type Page } from "playwright-core";
import { needTool } from "../torture/tools.ts";
import { PATIENCE_MS } from "./patience.ts";

/** Disables background network traffic and spare processes. */
const QUIET = [
  ...["background-networking", "component-update", "sync", "quic", "gpu", "software-rasterizer", "extensions"].map(
    (what) => `--disable-${what}`,
  ),
  "--disable-features=SpareRendererForSitePerProcess,Translate,OptimizationHints,MediaRouter",
  "--renderer-process-limit=1",
];

export interface OpenedPage {
  readonly page: Page;
  /** Page errors and content security policy violations. */
  readonly faults: string[];
}

export async function openPage(t: ExecutionContext, url: string): Promise<OpenedPage> {
  const context = await openBrowser();
  t.teardown(() => context.browser()?.close());
  const page = await context.newPage();
  page.setDefaultTimeout(PATIENCE_MS);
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
  const started = await chromium.launch({
    executablePath: needTool("browser"),
    args: [...QUIET, "--no-first-run", ...flags],
    timeout: PATIENCE_MS,
  });
  return started.newContext({
    viewport: { width: 1280, height: 860 },
    reducedMotion: "reduce",
    permissions: ["clipboard-read", "clipboard-write"],
  });
}
