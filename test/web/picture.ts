/** `npm run picture`: makes examples/manual/see.png, the README's picture, from a real run of three nodes. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Page } from "playwright-core";
import { keepLines, plainEnvironment } from "../support/processes.ts";
import { openBrowser } from "../support/browser.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { freeRange } from "../support/ports.ts";
import { waitFor } from "../support/wait.ts";

const PICTURE = `${ROOT}/examples/manual/see.png`;

/** A conflict from one partition, and a write that crosses the working link during a second one. */
async function play(page: Page): Promise<void> {
  const press = (name: string): Promise<void> => page.getByRole("button", { name, exact: true }).click();
  const shows = (text: string): Promise<void> => page.locator(".say", { hasText: text }).waitFor();
  const write = async (key: string, value: string, node: string): Promise<void> => {
    await page.getByRole("textbox", { name: "Key" }).fill(key);
    await page.getByRole("textbox", { name: "Value" }).fill(value);
    await page.getByLabel("At", { exact: true }).selectOption(`at ${node}`);
    await press("Write");
    await shows(`${node} writes ${key} = ${value}`);
  };
  await write("pear", "3", "node2");
  await press("Isolate node3");
  await shows("cut off");
  await write("apple", "7", "node1");
  await write("apple", "8", "node3");
  await press("Rejoin node3");
  await shows("Same picture again");
  await press("Isolate node3");
  await shows("cut off");
  await write("plum", "12", "node1");
  await page.locator(".message.data:not(.lost)").waitFor();
  await page.getByRole("region", { name: "node2" }).getByText("plum").waitFor();
  await page.mouse.move(0, 0);
}

const argv = ["up", "--memory", `--port=${await freeRange(3)}`, "--page-port=0"];
const up = spawn(process.execPath, [...MAIN, ...argv], { cwd: ROOT, env: plainEnvironment(), stdio: ["ignore", "pipe", "inherit"] });
const ended = once(up, "close");
const lines: string[] = [];
keepLines(up.stdout, lines);
const context = await openBrowser();
try {
  const url = await waitFor("the page", () => lines.map((line) => /View them in a browser: (\S+)/.exec(line)?.[1]).find(Boolean), {});
  const page = await context.newPage();
  page.setDefaultTimeout(120_000);
  await page.setViewportSize({ width: 1280, height: 720 });
  await page.goto(url);
  await play(page);
  await page.screenshot({ path: PICTURE });
  process.stdout.write(`wrote ${PICTURE}\n`);
} finally {
  await context.browser()?.close();
  up.kill("SIGINT");
  await ended;
}
