/** Finds controls and messages of the See view that something covers or that lie outside the window. */
import type { Page } from "playwright-core";

/** `mustFit`: also reports whatever needs scrolling. */
export async function findCovered(page: Page, mustFit: boolean): Promise<string[]> {
  await page.evaluate(`(${UNTIL_LAID_OUT})()`);
  return page.evaluate<string[]>(`(${FIND_COVERED})(${mustFit})`);
}

/** Runs in the page. The stage is laid out in the frame after a change of size. A new width changes its height, which takes another frame. */
const UNTIL_LAID_OUT = `async () => {
  const heightOfStage = () => document.querySelector(".stage")?.clientHeight;
  let before;
  do {
    before = heightOfStage();
    await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(done))));
  } while (heightOfStage() !== before);
}`;

/** Runs in the page. Two boxes may overlap only if one element contains the other, and then the inner one must fit. */
const FIND_COVERED = `(mustFit) => {
  const selector = ".see :is(button, input, select, .message, .hub, .node, .node li, .say p, .guess h2, .legend li, .curl code)";
  const all = [...document.querySelectorAll(selector)].filter((element) => element.checkVisibility());
  const nameOf = (element) => element.localName + " " + (element.getAttribute("aria-label") ?? element.textContent.slice(0, 30));
  const faults = [];
  for (const [at, element] of all.entries()) {
    const a = element.getBoundingClientRect();
    if (a.left < 0 || a.right > innerWidth || (mustFit && a.bottom + scrollY > innerHeight)) faults.push(nameOf(element) + " is outside the window");
    for (const other of all.slice(at + 1)) {
      const b = other.getBoundingClientRect();
      const width = Math.min(a.right, b.right) - Math.max(a.left, b.left);
      const height = Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top);
      if (!element.contains(other) && width > 1 && height > 1) faults.push(nameOf(element) + " overlaps " + nameOf(other));
      if (element.contains(other) && (width < b.width - 1 || height < b.height - 1)) faults.push(nameOf(other) + " sticks out of " + nameOf(element));
    }
  }
  return faults;
}`;
