/** Opens the Keys view in a real browser, beside a Redis client, and operates its forms. */
import assert from "node:assert/strict";
import type { ExecutionContext } from "ava";
import type { Page } from "playwright-core";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { openPage } from "../support/browser.ts";
import { startTestNode, until } from "../support/nodes.ts";
import { button } from "./open-stage.ts";

export async function openKeys(t: ExecutionContext, lines: readonly string[], place = "#keys", options: Partial<ServeOptions> = {}) {
  const node = await startTestNode(t, options);
  const redis = await connectLines(t, node.port);
  for (const line of lines) t.notRegex(await redis(line), /^-/, line);
  const holds = (line: string, reply: string): Promise<void> => until(`${line} gives ${reply}`, async () => (await redis(line)) === reply);
  return { node, redis, holds, ...(await openPage(t, `${node.url}/${place}`)) };
}

export const untilListed = (page: Page, names: readonly string[]): Promise<void> =>
  until(`the list is ${names.join()}`, async () => (await page.locator(".row .name").allTextContents()).join() === names.join());

export const memberRow = (page: Page, text: string) =>
  page.locator(".members tr", { has: page.getByRole("cell", { name: text, exact: true }) });

/** Fills the open form of a member, and submits it. */
export async function submit(page: Page, texts: readonly string[]): Promise<void> {
  const form = page.locator(".member-form");
  for (const [at, text] of texts.entries()) await form.getByRole("textbox").nth(at).fill(text);
  await form.locator(".do").click();
}

export async function add(page: Page, noun: string, texts: readonly string[]): Promise<void> {
  await button(page, `New ${noun}`).click();
  await submit(page, texts);
  await page.locator(".member-form").waitFor({ state: "detached" });
}

export async function change(page: Page, text: string, texts: readonly string[]): Promise<void> {
  await memberRow(page, text).getByRole("button", { name: "Edit" }).click();
  await submit(page, texts);
  await page.locator(".member-form").waitFor({ state: "detached" });
}

export async function remove(page: Page, text: string): Promise<void> {
  await memberRow(page, text).getByRole("button", { name: "Remove" }).click();
  await button(page, "Really?").click();
  await memberRow(page, text).waitFor({ state: "detached" });
}

/** The action must raise this question. */
export async function asks(
  page: Page,
  action: () => Promise<unknown>,
  question: RegExp,
  answer: "accept" | "dismiss" = "dismiss",
): Promise<void> {
  const asked = page.waitForEvent("dialog").then(async (dialog) => {
    await dialog[answer]();
    assert.match(dialog.message(), question);
  });
  await Promise.all([asked, action()]);
}
