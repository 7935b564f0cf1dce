/** Tests the page in a real browser, mostly against nodes in this process. */
import { execFile, spawn } from "node:child_process";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import type { Page } from "playwright-core";
import type { NodeStatus } from "../../../lib/client/sdk/client.ts";
import { createNode } from "../../../lib/index.ts";
import { keepLines, plainEnvironment } from "../../support/processes.ts";
import { openPage } from "../../support/browser.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { freeRange } from "../../support/ports.ts";
import { clusterKeyFile, READ_TOKEN, tokenFile } from "../../support/secrets.ts";
import { waitFor } from "../../support/wait.ts";
import { button, keyRow } from "../open-stage.ts";
import { findVisualFaults } from "../visual-faults.ts";
import { compared } from "../../support/explained.ts";

const BOLD = "<b>bold<img src=x onerror=alert(3)>";
const HTML = "<img src=x onerror=alert(1)><script>alert(2)</script>";

/** One pixel. */
const PICTURE = Buffer.from("R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7", "base64");

async function write(node: TestNode, entries: Readonly<Record<string, unknown>>): Promise<void> {
  await node.kv.write(Object.entries(entries).map(([key, value]) => ({ key, value: Buffer.from(JSON.stringify(value)) })));
}

/** Writes the values concurrently: each write has seen the current value, but not the other writes. */
async function writeConcurrently(node: TestNode, key: string, values: readonly unknown[]): Promise<void> {
  const { token } = node.kv.get(key)!;
  for (const value of values) await node.kv.write([{ key, value: Buffer.from(JSON.stringify(value)), token }]);
}

async function startFilled(t: ExecutionContext): Promise<TestNode> {
  const node = await startTestNode(t);
  await write(node, { "config:db": { pool: 10 }, "config:web": true, html: HTML, visits: 41, [BOLD]: 1 });
  await write(node, { meeting: { at: "nine", room: "A2" }, menu: "rice" });
  await writeConcurrently(node, "meeting", [
    { at: "ten", room: "A2" },
    { at: "noon", room: "A2" },
  ]);
  await writeConcurrently(node, "menu", ["beans", "peas"]);
  return node;
}

const valueOf = (node: TestNode, key: string): unknown => {
  const found = node.kv.get(key);
  return found === undefined ? undefined : JSON.parse(Buffer.from(found.value).toString());
};

test.serial("a key can be edited, incremented, expired and deleted, by buttons and by the curl commands", async (t) => {
  const node = await startFilled(t);
  const { page, faults } = await openPage(t, `${node.url}/#keys`);
  await page.getByRole("treeitem", { name: /^config:…\s*2$/ }).click();
  await keyRow(page, "db").click();
  await button(page, "Edit").click();
  await page.getByRole("textbox", { name: "Value" }).fill('{"pool":1.0');
  t.true(await button(page, "Save").isDisabled());
  await page.getByText(/^Invalid JSON/).waitFor();
  await page.getByRole("textbox", { name: "Value" }).fill('{"pool":1.0}');
  await page.getByLabel("Expires after").fill("5000");
  await button(page, "Save").click();
  await page.getByText('{ "pool": 1.0 }', { exact: true }).waitFor();
  await page.locator(".head").getByText("83 min left").waitFor();
  await button(page, "Edit").click();
  t.regex(await page.getByLabel("Expires after").inputValue(), /^(?:5000|49\d\d)$/, "editing keeps the remaining time to live");

  await page.getByRole("treeitem", { name: "visits" }).click();
  await button(page, "+1").click();
  await page.locator("pre", { hasText: /^42$/ }).waitFor();
  await button(page, "−1").click();
  await page.locator("pre", { hasText: /^41$/ }).waitFor();
  await button(page, "+1").click();
  await page.locator("pre", { hasText: /^42$/ }).waitFor();
  await button(page, "Edit").click();
  await button(page, "Cancel").click();
  const left = page.locator(".head").getByText(/(?:\d+ s|1 min) left/);
  await button(page, "Expire after").click();
  await button(page, "Really delete it after").click();
  await left.waitFor();
  await button(page, "Never").click();
  await left.waitFor({ state: "detached" });

  await page.getByText("Equivalent curl commands").click();
  const [read, addOne, expire] = (await page.locator(".commands code").allTextContents()) as [string, string, string];
  t.is(await run(read), "42");
  await run(addOne);
  await page.locator("pre", { hasText: /^43$/ }).waitFor();
  await run(expire);
  await left.waitFor();
  await button(page, "Delete").click();
  t.is(valueOf(node, "visits"), 43, "the first click only asks for confirmation");
  await button(page, "Really delete it?").click();
  await page.getByText("This key does not exist").waitFor();
  await page.getByRole("treeitem", { name: "visits" }).waitFor({ state: "detached" });
  t.is(valueOf(node, "visits"), undefined);

  await keyRow(page, "web").click();
  await page.getByText("Equivalent curl commands").click();
  await run((await page.locator(".commands code").last().textContent())!);
  await page.getByText("This key does not exist").waitFor();
  t.is(valueOf(node, "config:web"), undefined);
  t.deepEqual(faults, []);
});

async function run(command: string): Promise<string> {
  return (await promisify(execFile)("sh", ["-c", command])).stdout;
}

test.serial("conflicts can be resolved, and saving does not overwrite an unseen write", async (t) => {
  const node = await startFilled(t);
  const { page, faults } = await openPage(t, `${node.url}/#keys`);
  await page.getByLabel("only keys with several values").check();
  await page.getByRole("treeitem", { name: /^meeting/ }).click();
  await page.locator("mark").first().waitFor();
  t.deepEqual((await page.locator("mark").allTextContents()).sort(), ['"noon"', '"ten"']);
  // The history has the first write, its replacement, and a write concurrent with the replacement.
  const drawing = page.getByRole("region", { name: "History" }).getByRole("img");
  const [replaced, held, shown] = ["was replaced", "is kept as a sibling", "is shown"].map((is) => `a write on ${node.name} ${is}`);
  t.is(await drawing.getAttribute("aria-label"), `${replaced}; ${held}; ${shown}`);
  t.is(await drawing.locator(".line").count(), 1);
  t.regex((await drawing.locator(".shown text").first().textContent())!, /^{"at":"noon"/);

  const other = page.getByRole("listitem").filter({ hasText: '"ten"' });
  await other.hover();
  const keep = (await page.locator(".curl code").first().textContent())!;
  t.regex(keep, /-d '{"at":"ten","room":"A2"}'$/);
  await run(keep);
  await page.locator(".siblings").waitFor({ state: "detached" });
  t.deepEqual(valueOf(node, "meeting"), { at: "ten", room: "A2" });
  await page.getByRole("treeitem", { name: /^menu/ }).click();
  await page.getByRole("listitem").filter({ hasText: "beans" }).getByRole("button", { name: "Keep this one" }).click();
  await page.locator(".siblings").waitFor({ state: "detached" });
  t.is(valueOf(node, "menu"), "beans");
  await writeConcurrently(node, "menu", ["rice", "peas"]);
  await button(page, "Replace all with a new value").click();
  await page.getByRole("textbox", { name: "Value" }).fill('"soup"');
  await button(page, "Replace all").click();
  await page.locator(".siblings").waitFor({ state: "detached" });
  t.is(valueOf(node, "menu"), "soup");
  await page.getByText("No matching keys.").waitFor();
  await page.getByLabel("only keys with several values").uncheck();
  await keyRow(page, "meeting").click();

  await button(page, "Edit").click();
  await page.getByRole("textbox", { name: "Value" }).fill('"mine"');
  await write(node, { meeting: "theirs" });
  await page.getByText('"theirs"', { exact: true }).first().waitFor({ state: "attached" });
  await button(page, "Save").click();
  await page.getByText(/another client changed this key/).waitFor();
  await page.locator("pre", { hasText: "theirs" }).waitFor();
  t.is(valueOf(node, "meeting"), "theirs");
  await button(page, "Save").click();
  await page.locator("pre", { hasText: "mine" }).waitFor();
  t.is(valueOf(node, "meeting"), "mine");
  t.deepEqual(faults, []);
});

test.serial("keys and values are never interpreted as HTML", async (t) => {
  const node = await startFilled(t);
  const { page, faults } = await openPage(t, `${node.url}/#keys/html`);
  await page.locator("pre", { hasText: JSON.stringify(HTML) }).waitFor();
  await keyRow(page, BOLD).click();
  await page.getByRole("heading", { name: BOLD }).waitFor();
  t.is(await page.locator("main img, main script, main b").count(), 0);
  await page.getByRole("link", { name: "New" }).click();
  await page.getByLabel("Key", { exact: true }).fill("notes/1");
  await page.getByLabel("Format").selectOption("Text");
  await page.getByRole("textbox", { name: "Value" }).fill(`'${HTML}'\n`);
  const command = await page.locator(".curl code").textContent();
  await button(page, "Write").click();
  await page.getByRole("heading", { name: "notes/1" }).waitFor();
  const written = Buffer.from(node.kv.get("notes/1")!.value).toString();
  t.is(written, `'${HTML}'\n`);
  t.regex(await run(command!), /condition-failed/, "the command is the same request: the key must be new");

  // An uploaded file keeps its bytes and type, and can be downloaded. On a phone the key fills the screen, with a link back.
  await page.setViewportSize({ width: 390, height: 844 });
  await page.getByRole("link", { name: "‹ All keys" }).click();
  await page.getByRole("heading", { name: "notes/1" }).waitFor({ state: "hidden" });
  await page.getByRole("link", { name: "New" }).click();
  await page.getByLabel("Key", { exact: true }).fill("dot");
  await page.getByLabel("Format").selectOption("File");
  await page.getByLabel("File", { exact: true }).setInputFiles({ name: "dot.gif", mimeType: "image/gif", buffer: PICTURE });
  await button(page, "Write").click();
  await page.getByRole("img", { name: `Image, ${PICTURE.length} B` }).waitFor();
  const saving = page.waitForEvent("download");
  await page.getByRole("link", { name: "Save as a file" }).click();
  t.deepEqual(await readFile(await (await saving).path()), PICTURE);
  t.deepEqual(faults, []);
});

test.serial("every control is reachable by keyboard, has a name and shows its focus", async (t) => {
  const node = await startFilled(t);
  const { page, faults } = await openPage(t, `${node.url}/#keys/meeting`);
  await page.getByText("loose ends").waitFor();
  await reachByKeyboard(t, page, [
    ...["Run", "Keys", "Larger, for a projector", "Dark", "Database", "Only this type", "Search the keys", "New", "Keys"],
    ...["Keep this one", "Replace all with a new value", "Delete"],
  ]);
  await button(page, "Dark").focus();
  await page.keyboard.press("Enter");
  await button(page, "Larger, for a projector").focus();
  await page.keyboard.press("Space");
  await page.locator("html.dark.large").waitFor();
  t.deepEqual(faults, []);
});

/** Tabs through the whole page. */
async function reachByKeyboard(t: ExecutionContext, page: Page, names: readonly string[]): Promise<void> {
  const walked: string[] = [];
  for (let steps = 0; steps < 40; steps++) {
    await page.keyboard.press("Tab");
    const [name = "", outline] = await page.evaluate<string[]>(FOCUSED);
    if (name === "BODY") break;
    t.not(outline, "none", `${name} shows that it has the focus`);
    walked.push(name);
  }
  for (const name of names) t.true(walked.includes(name), `${name} is among ${walked.join(", ")}`);
}

/** Returns the focused element's accessible name and outline style. */
const FOCUSED = `(() => {
  const { activeElement: element } = document;
  const name = element === document.body ? "BODY" : element.getAttribute("aria-label") ?? element.labels?.[0]?.textContent ?? element.textContent;
  return [name.trim(), getComputedStyle(element).outlineStyle];
})()`;

test.serial("with 100,000 keys, the keyboard reaches the last one and only visible rows are in the DOM", async (t) => {
  const node = await startTestNode(t);
  const value = Buffer.from("1");
  for (let from = 0; from < 100_000; from += 10_000) {
    await node.kv.write(Array.from({ length: 10_000 }, (_, i) => ({ key: `k${String(from + i).padStart(6, "0")}`, value })));
  }
  const { page, faults } = await openPage(t, `${node.url}/#keys`);
  await keyRow(page, "k000000").waitFor();
  await page.getByRole("tree").focus();
  for (let times = 0; times < 5; times++) {
    const before = await page.getByRole("treeitem").last().getAttribute("id");
    await page.keyboard.press("End");
    await until("more is read", async () => (await page.getByRole("treeitem").last().getAttribute("id")) !== before);
  }
  t.true(...compared(await page.getByRole("treeitem").count(), "<", 100));
  await page.getByLabel("Search the keys").fill("k09999*");
  await keyRow(page, "k099999").waitFor();
  await page.keyboard.press("Tab");
  await page.keyboard.press("Tab");
  await page.keyboard.press("End");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "k099999" }).waitFor();
  t.deepEqual(faults, []);
});

test.serial("the page keeps its data while the node is down, and recovers", async (t) => {
  const node = await startFilled(t);
  const { page, faults } = await openPage(t, `${node.url}/#keys/html`);
  await page.locator("pre", { hasText: "onerror" }).waitFor();
  await node.stop();
  await page.getByText("The node is not responding.").waitFor();
  t.true(await page.locator("pre", { hasText: "onerror" }).isVisible(), "the last value stays visible");
  await startTestNode(t, { port: Number(new URL(node.url).port) });
  await page.getByText("The node is not responding.").waitFor({ state: "detached" });
  await page.getByText("This key does not exist").waitFor();
  t.deepEqual(faults, []);
});

test.serial("the Run view shows cluster health, findings and repairs", async (t) => {
  const nodes = (await startCluster(t, 3)) as [TestNode, TestNode, TestNode];
  const [node1, , node3] = nodes;
  const { page, faults } = await openPage(t, node1.url);
  const verdict = page.locator(".verdict");
  const peersAre = (is: string): Promise<void> => until(`a peer is ${is}`, async () => (await peersOf(node1)).includes(is), nodes);
  await until("they agree", async () => (await peersOf(node1)).every((is) => is === "alive, same"), nodes);
  await verdict.getByText("All three nodes are up. They hold the same data.").waitFor();
  await page.getByText("✓ No problems found.").waitFor();
  t.deepEqual(await findVisualFaults(page), []);

  await node3.stop();
  await write(node1, { a: 1 });
  await writeConcurrently(node1, "a", [2, 3]);
  await peersAre("dead");
  await verdict.getByText(/has been down/).waitFor();
  await page.getByText("Connection refused. Start it again. It will catch up automatically.").waitFor();
  const port = Number(new URL(node3.url).port);
  const again = await startTestNode(t, { port, peers: [node1.url], address: node3.address });
  await until("it has what it missed", () => again.kv.get("a") !== undefined, [again]);
  const repair = page.getByRole("region", { name: "Repairs" }).getByRole("row").filter({ hasText: "the node had just started" });
  await repair.first().waitFor();
  t.is(await repair.first().locator('[data-name="received"]').textContent(), "1");
  const lanes = page.getByRole("region", { name: "Sync history" }).getByRole("img");
  t.regex((await lanes.last().getAttribute("aria-label"))!, /unreachable from [\d:]+/);
  await page.getByRole("img", { name: /^Writes: / }).hover();
  await page.locator(".curve", { hasText: /^Writes at [\d:]+/ }).waitFor();

  await page.getByRole("link", { name: "Resolve" }).click();
  await page.getByRole("treeitem", { name: /^a\s*2 values/ }).waitFor();

  await page.getByRole("link", { name: "Run" }).click();
  await verdict.waitFor();
  await node1.stop();
  await verdict.getByText("no longer reports").waitFor();
  await page.getByRole("link", { name: `Ask ${nodes[1].name}` }).click();
  await page.getByText(`Requests to ${nodes[1].name}`).waitFor();
  t.deepEqual(faults, []);
});

/** The state of each peer, as this node sees it. */
async function peersOf({ url }: TestNode): Promise<string[]> {
  const { peers } = (await (await fetch(`${url}/status`)).json()) as NodeStatus;
  return peers.map(({ status, inSync }) => (inSync === true && status === "alive" ? "alive, same" : status));
}

test.serial("the page lists the keys on which two nodes differ", async (t) => {
  // Only the last key of a batch is pushed. The others need a repair, which waits for the second ping.
  const tuning = { pingEveryMs: 1, jitterMs: 0, pushKeysMax: 1 };
  const [one, other] = (await startCluster(t, 2, { tuning })) as [TestNode, TestNode];
  const { page, faults } = await openPage(t, one.url);
  const verdict = page.locator(".verdict");
  await until("they agree", async () => (await verdict.textContent())!.includes("Both hold the same data."), [one, other]);
  await write(one, { "only/here": 1, pushed: 2 });
  await until("the push has come", () => other.kv.get("pushed") !== undefined);
  one.tick();
  await verdict.getByText(/has been out of sync with/).waitFor();
  await button(page, "Show differences").click();
  const comparison = page.locator(".compared");
  await comparison.getByText("the peer would receive").waitFor();
  t.is(await comparison.locator("dd").textContent(), "only/here");
  await comparison.getByRole("button", { name: /^Copy the command/ }).click();
  await button(page, "Copied").waitFor();
  t.is(await page.evaluate<string>("navigator.clipboard.readText()"), (await comparison.locator("code").textContent())!);
  t.is(other.kv.get("only/here"), undefined, "the comparison changed nothing");
  t.deepEqual(faults, []);
});

test.serial("the page asks for a token when required, and never stores it", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const { page, faults } = await openPage(t, `${node.url}/#keys/a`);
  await page.getByLabel("Token").fill("wrong");
  await page.keyboard.press("Enter");
  await page.getByText("the token is not one of this node's").waitFor();
  await page.getByLabel("Token").fill(READ_TOKEN);
  await page.keyboard.press("Enter");
  await page.getByText("This key does not exist").waitFor();
  t.is(await page.evaluate<number>("localStorage.length + sessionStorage.length + document.cookie.length"), 0);
  await page.reload();
  await page.getByLabel("Token").waitFor();
  t.deepEqual(faults, []);
});

/** Records each sentence that the See view shows from now on. */
const RECORD_SENTENCES = `(() => {
  const say = document.querySelector(".say p");
  window.sentences = [say.textContent];
  const note = () => say.textContent !== window.sentences.at(-1) && window.sentences.push(say.textContent);
  new MutationObserver(note).observe(say, { subtree: true, childList: true, characterData: true });
})()`;

/** Playback is slow, so this advances by one step. It checks and clicks in one task, so that playback cannot advance in between. */
const stepUnlessShown = (text: string): string =>
  `document.querySelector(".say").textContent.includes(${JSON.stringify(text)}) || document.querySelector('[aria-label="One step forward"]').click()`;

/** Runs `concord up`, whose nodes are real processes. `port` is that of node1. */
async function startUp(t: ExecutionContext, count: number) {
  const port = await freeRange(count);
  const argv = ["up", `--nodes=${count}`, "--memory", "--pingfreq=1", "--timeout=3", `--port=${port}`, "--page-port=0"];
  const up = spawn(process.execPath, [...MAIN, ...argv], { cwd: ROOT, env: plainEnvironment(), stdio: ["ignore", "pipe", "inherit"] });
  const ended = new Promise((resolve) => up.once("close", resolve));
  t.teardown(async () => (up.kill("SIGINT"), ended));
  const lines: string[] = [];
  keepLines(up.stdout, lines);
  const url = await waitFor(
    "the page's address",
    () => lines.map((line) => /View them in a browser: (\S+)/.exec(line)?.[1]).find(Boolean),
    {},
  );
  return { port, url };
}

test.serial("the Run view tells a cut link from a paused node, and counts the keys that a repair removes", async (t) => {
  const { port, url } = await startUp(t, 3);
  const act = async (path: string) => t.true((await fetch(new URL(`/up/${path}`, url), { method: "POST" })).ok, path);
  const { page, faults } = await openPage(t, `${url}#run`);
  const verdict = page.locator(".verdict");
  const at = (node: number, path: string, init?: RequestInit) => fetch(`http://localhost:${port + node - 1}/v1/kv/${path}`, init);
  await verdict.getByText("All three nodes are up.").waitFor();
  for (const key of ["a", "b"]) await at(1, `${key}?w=3`, { method: "PUT", body: "1" });

  await act("wires/node1-node3/cut");
  await verdict.getByText("node1 cannot reach node3.").waitFor();
  await page.getByText("It still counts as up at node2.").waitFor();
  t.notRegex(await page.locator("main").innerText(), /\bdown\b/);
  await act("wires/node2-node3/cut");
  await verdict.getByText("node3 has been down").waitFor();
  for (const key of ["a", "b"]) await at(1, `${key}?w=2`, { method: "DELETE" });
  await act("wires/node1-node3/join");
  await page.getByRole("region", { name: "Repairs" }).locator('[data-name="removed"]:text-is("2")').waitFor();

  await act("nodes/node3/pause");
  await verdict.getByText("node3 has been down").waitFor();
  await page.getByText("No answer within the timeout. Check").waitFor();
  await act("nodes/node3/start");
  t.deepEqual(faults, []);
});

test.serial("the See view tells a collection's deletion as one, and lets a wiped node remove nothing", async (t) => {
  const { port, url } = await startUp(t, 2);
  const { page, faults } = await openPage(t, url);
  const act = async (path: string) => t.true((await fetch(new URL(`/up/${path}`, url), { method: "POST" })).ok, path);
  const ask = async (method: string, path: string, body?: string) =>
    t.true(
      (
        await fetch(`http://localhost:${port}/v1/kv/${path}`, {
          method,
          headers: { "content-type": "application/json" },
          ...(body && { body }),
        })
      ).ok,
      path,
    );
  const advanceTo = (text: string) =>
    waitFor(text, () => page.evaluate<string | undefined>(`(${stepUnlessShown(text)}) && document.querySelector(".say").textContent`));
  await page.locator(".say").getByText("the nodes agree").waitFor();
  await ask("PUT", "cart?type=hash&w=2", '{"a":1,"b":2}');
  await ask("PUT", "kept?w=2", "1");
  await act("wires/node1-node2/cut");
  await ask("DELETE", "cart");
  await advanceTo("deletes cart");
  // The push of the deletion must have failed, or it would come before the repair.
  await waitFor("node2 to count as down", async () => !(await (await fetch(`http://localhost:${port}/status`)).text()).includes('"alive"'));
  await act("wires/node1-node2/join");
  t.regex(await advanceTo("node1 sends what"), /not seen: the deletion of cart\..*node2 removes cart/);
  await act("nodes/node2/wipe");
  await advanceTo("node2 has lost its disk.");
  t.regex(await advanceTo("node1 sends what"), /not seen: kept(?: and the deletion of cart)?\.(?!.*removes)/);
  t.deepEqual(faults, []);
});

test.serial("the See view shows a partition, concurrent writes and the repair", async (t) => {
  const { port, url } = await startUp(t, 2);
  const { page, faults } = await openPage(t, url);
  const [say, slider] = [page.locator(".say"), page.getByRole("slider", { name: "Step" })];
  const shows = (text: string): Promise<void> => say.filter({ hasText: text }).waitFor();
  const advanceTo = (text: string): Promise<true> => waitFor(text, () => page.evaluate<true | undefined>(stepUnlessShown(text)));
  const card = (name: string) => page.getByRole("region", { name, exact: true });
  const words = () => page.locator(".hub .word").allTextContents();
  const put = async (value: string, at: string): Promise<void> => {
    await page.getByRole("textbox", { name: "Value" }).fill(value);
    await page.getByLabel("At", { exact: true }).selectOption(`at ${at}`);
    await button(page, "Write").click();
  };
  await shows("Same picture, same data: the nodes agree.");
  await reachByKeyboard(t, page, [
    ...["Stop node1", "Pause node2", "Wipe disk", "Cut 1–2", "Key", "Value", "At", "Write", "Delete", "Quiz"],
  ]);
  // Two writes in quick succession are shown as separate steps.
  await page.evaluate(RECORD_SENTENCES);
  for (const key of ["pear", "plum"])
    await fetch(`http://localhost:${port}/store`, { method: "POST", body: JSON.stringify({ key, value: 1 }) });
  await shows("node1 writes plum = 1.");
  const sentences = ["Same picture, same data: the nodes agree.", "node1 writes pear = 1.", "node1 writes plum = 1."];
  // On a busy machine a repair may overtake a push, and is then shown too.
  const said = await page.evaluate<string[]>("window.sentences");
  t.deepEqual([said[0], ...said.filter((sentence) => sentence.includes(" writes "))], sentences);
  await page.getByLabel("Quiz").check();
  await put("<b>1</b>", "node1");
  await advanceTo('node1 writes apple = "<b>1</b>".');
  await shows("sent to node2 at once");
  await card("node2").getByText("<b>1</b>").waitFor();
  t.deepEqual(await findVisualFaults(page), []);

  await button(page, "Cut 1–2").click();
  await advanceTo("is cut");
  await put("7", "node1");
  await advanceTo("node1 writes apple = 7.");
  // Write with the displayed curl command instead of the button.
  await page.getByRole("textbox", { name: "Value" }).fill("8");
  await page.getByLabel("At", { exact: true }).selectOption("at node2");
  await run((await page.locator(".curl code").textContent())!);
  await advanceTo("node2 writes apple = 8.");
  const apart = await words();
  t.not(apart[0], apart[1]);
  await button(page, "Join 1–2").click();
  await page.getByText("apple is 7 at node1 and 8 at node2. What happens when they reconnect?").waitFor();
  await button(page, "One value wins, and the other is lost").click();
  await button(page, "✕ One value wins, and the other is lost").waitFor();
  await button(page, "✓ Both are kept, and all nodes show the same one").waitFor();
  await button(page, "Now see it happen").click();
  await advanceTo("apple has 2 values");
  const [one, other] = await words();
  t.is(one, other);
  t.is(await page.locator(".node .conflict").count(), 2);

  // Step back to when the nodes differed, then return to the present.
  for (let steps = 0; steps < 20 && !(await say.textContent())!.includes("apple = 8"); steps++) await button(page, "One step back").click();
  t.deepEqual(await words(), apart);
  await slider.press("Home");
  await shows("Same picture, same data: the nodes agree.");
  t.true(await button(page, "One step back").isDisabled());
  await button(page, "Play").click();
  await shows("node1 writes pear");
  await button(page, "Pause").click();
  // On a busy machine, playback may have advanced meanwhile.
  await slider.press("Home");
  await button(page, "One step forward").click();
  await shows("node1 writes pear");
  await advanceTo("node1 writes plum");
  await button(page, "Now").click();
  await shows("apple has 2 values");
  await button(page, "Replay").click();
  await shows("are connected again");

  // Each node knows one branch of the history, and the page shows both.
  await page.getByRole("link", { name: "Keys" }).click();
  await page.getByRole("treeitem", { name: /^apple/ }).click();
  await page.locator(".history .line").nth(1).waitFor({ state: "attached" });
  await page.getByRole("link", { name: "See" }).click();
  await page.getByLabel("Quiz").check();
  await page.getByLabel("At", { exact: true }).selectOption("at node2");

  await button(page, "Stop node2").click();
  await button(page, "Just do it").click();
  await advanceTo("node2 is stopped.");
  await button(page, "Delete").click();
  await page.getByRole("alert").getByText("node2 does not answer").waitFor();
  await page.getByLabel("At", { exact: true }).selectOption("at node1");
  await button(page, "Delete").click();
  await advanceTo("node1 deletes apple.");
  await button(page, "Start node2").click();
  await page.getByText("node2 has missed some writes.").waitFor();
  await button(page, "Just do it").click();
  await advanceTo("Same picture again");

  await button(page, "Pause node2").click();
  await advanceTo("node2 is paused");
  await button(page, "Resume node2").click();
  await advanceTo("node2 is up.");
  await card("node2").getByRole("button", { name: "Wipe disk" }).click();
  await card("node2").getByRole("button", { name: "Really?" }).click();
  await button(page, "It stays, and fills the empty node").click();
  await button(page, "Now see it happen").click();
  // Wait for this step first, because the previous sentence was also "node2 is up."
  await advanceTo("node2 has lost its disk.");
  await card("node2").getByText("empty").waitFor();
  await advanceTo("node2 starts empty.");
  await advanceTo("node2 is up.");
  await advanceTo("Same picture again");
  await page.getByRole("link", { name: "Keys" }).click();
  await page.getByRole("combobox", { name: "Node", exact: true }).selectOption("node2");
  await page.getByText("2 keys in database 0").waitFor();
  t.deepEqual(faults, []);
});

test.serial("the page works under a mount path, at every width, in light and dark mode", async (t) => {
  const node = await createNode({ memory: true, log: { silent: true } });
  t.teardown(() => node.stop());
  await node.kv.write([{ key: "meeting", value: Buffer.from('{"at":"nine"}') }]);
  const server = createServer((incoming, outgoing) => {
    // Rewrite the URL as Express does for a mounted handler.
    const { url = "/" } = incoming;
    Object.assign(incoming, { originalUrl: url, url: url.slice("/kv".length) || "/" });
    node.listener(incoming, outgoing);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.teardown(() => server.close());
  const { port } = server.address() as { readonly port: number };
  const { page, faults } = await openPage(t, `http://localhost:${port}/kv#keys/meeting`);
  await page.locator("pre", { hasText: "nine" }).waitFor();
  t.deepEqual(await findVisualFaults(page), []);
  t.deepEqual(faults, []);
});

test("a key is edited and a conflict resolved by keyboard alone, and no line of the history crosses a value", async (t) => {
  const node = await startFilled(t);
  const { page, faults } = await openPage(t, `${node.url}/#keys/visits`);
  const focused = (selector: string) => page.locator(`${selector}:focus`).waitFor();
  await button(page, "Edit").press("Enter");
  await focused("textarea");
  await page.keyboard.press("Escape");
  await focused("button.edit");
  await page.keyboard.press("Enter");
  await focused("textarea");
  await page.keyboard.press("Control+A");
  await page.keyboard.type("7");
  await page.keyboard.press("Control+Enter");
  await focused("button.edit");
  t.is(valueOf(node, "visits"), 7);

  await keyRow(page, "meeting").click();
  await page.locator(".history .line").first().waitFor({ state: "attached" });
  const boxesOf = async (selector: string) =>
    Promise.all((await page.locator(selector).all()).map(async (one) => (await one.boundingBox())!));
  const [lines, labels] = [await boxesOf(".history .line"), await boxesOf(".history g[transform] text")];
  t.true(...compared(Math.max(...lines.map(({ x, width }) => x + width)), "<", Math.min(...labels.filter(Boolean).map(({ x }) => x))));
  await button(page, "Keep this one").first().press("Enter");
  await focused("section.card");
  t.deepEqual(faults, []);
});
