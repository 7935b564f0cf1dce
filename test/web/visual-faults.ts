/** Finds measurable visual faults in a page: overflow, low contrast and unnamed controls. Checks three widths, in light and dark mode. */
import type { Page } from "playwright-core";

const WIDTHS = [390, 1280, 1920];

export async function findVisualFaults(page: Page): Promise<string[]> {
  const faults = await findMislabelled(page);
  for (const colorScheme of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme });
    for (const width of WIDTHS) {
      await page.setViewportSize({ width, height: 900 });
      const found = await page.evaluate<string[]>(FIND_FAULTS);
      faults.push(...found.map((fault) => `${colorScheme}, ${width} wide: ${fault}`));
    }
  }
  return faults;
}

/** The controls whose name does not contain their visible label. Voice control cannot find them (WCAG 2.5.3). */
export function findMislabelled(page: Page): Promise<string[]> {
  return page.evaluate(`[...document.querySelectorAll(":is(button, a)[aria-label]")].flatMap(({ ariaLabel, textContent }) => {
    const plain = (text) => text.toLowerCase().replace(/[^\\p{L}\\p{N}]/gu, "");
    return plain(ariaLabel).includes(plain(textContent)) ? [] : [textContent + " is named " + ariaLabel];
  })`);
}

/** Runs in the page. Contrast limits follow WCAG 2: 4.5 for normal text, 3 for large text. */
const FIND_FAULTS = `(() => {
  const faults = [];
  const { scrollWidth, clientWidth } = document.documentElement;
  if (scrollWidth > clientWidth) faults.push("the page is " + (scrollWidth - clientWidth) + " px too wide");
  const partsOf = (colour) => (colour.match(/[\\d.]+/g) ?? []).map(Number);
  const luminanceOf = (colour) => {
    const [r, g, b] = partsOf(colour).map((part) => (part / 255 <= 0.03928 ? part / 255 / 12.92 : ((part / 255 + 0.055) / 1.055) ** 2.4));
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const backgroundOf = (element) => {
    for (let at = element; at !== null; at = at.parentElement) {
      const colour = getComputedStyle(at).backgroundColor;
      if (partsOf(colour)[3] !== 0) return colour;
    }
    return "rgb(255, 255, 255)";
  };
  for (const element of document.querySelectorAll("body *")) {
    if (!element.checkVisibility()) continue;
    const hasText = [...element.childNodes].some((node) => node.nodeType === 3 && node.data.trim() !== "");
    const style = getComputedStyle(element);
    if (hasText && !element.matches("svg *, :disabled, noscript, script, style")) {
      const [a, b] = [luminanceOf(style.color), luminanceOf(backgroundOf(element))].sort((x, y) => y - x);
      const contrast = (a + 0.05) / (b + 0.05);
      if (contrast < (parseFloat(style.fontSize) >= 24 ? 3 : 4.5)) faults.push("contrast " + contrast.toFixed(1) + ": " + element.textContent.slice(0, 40));
    }
    if (element.matches(".name, .key, .mono") && style.overflowY === "hidden" && style.lineHeight === "normal") faults.push("underscores may be cut off: " + element.textContent);
    const name = element.getAttribute("aria-label") ?? element.labels?.[0]?.textContent ?? element.textContent;
    if (element.matches("button, a, input, select, textarea, [role=img]") && name.trim() === "") faults.push("without a name: " + element.outerHTML.slice(0, 80));
  }
  return faults;
})()`;
