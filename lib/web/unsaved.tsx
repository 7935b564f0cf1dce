/** Asks before the page discards a form in which the user has typed. The mark is on the element, so it ends with the form. */
const unsavedForm = (): Element | null => document.querySelector("[data-unsaved]");

/** A form's `onInput`. */
export function markUnsaved({ currentTarget }: { readonly currentTarget: Element }): void {
  currentTarget.toggleAttribute("data-unsaved", true);
}

export function markSaved(): void {
  unsavedForm()?.removeAttribute("data-unsaved");
}

export function mayDiscard(): boolean {
  return unsavedForm() === null || confirm("Discard your unsaved changes?");
}

addEventListener("beforeunload", (event) => unsavedForm() !== null && event.preventDefault());
