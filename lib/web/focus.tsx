/** Keeps the keyboard's place when the focused control disappears, as "Keep this one" does when it is pressed. */

export function keepFocusIn(root: HTMLElement): void {
  /** The focused element first, then its ancestors. */
  let path: HTMLElement[] = [];
  root.addEventListener("focusin", (event) => (path = event.composedPath().filter((one) => one instanceof HTMLElement)));
  new MutationObserver(() => {
    if (path[0]?.isConnected !== false || document.activeElement !== document.body) return;
    // The container gets the focus, not its next button, which a second Enter would press.
    const container = path.find(({ isConnected }) => isConnected)!;
    if (!container.hasAttribute("tabindex")) container.tabIndex = -1;
    container.focus({ preventScroll: true });
  }).observe(root, { childList: true, subtree: true });
}
