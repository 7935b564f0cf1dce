/**
 * The page's entry point. It talks to the node that served it, at whatever path that node is mounted.
 *
 * .ci/browser-files.mjs bundles the page into one file. Only `.tsx` files use the DOM, so that Node can test the `.ts` files.
 */
import { render } from "preact";
import { createApiClient } from "./request.ts";
import { keepFocusIn } from "./focus.tsx";
import { Page } from "./page.tsx";

const base = `${location.origin}${location.pathname.replace(/\/*$/, "/")}`;
render(<Page client={createApiClient(base)} />, document.body);
keepFocusIn(document.body);
