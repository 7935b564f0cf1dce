/** Where the page begins: the node is whoever served it, at whatever path that was. */
import { render } from "preact";
import { createAsker } from "./request.ts";
import { Page } from "./page.tsx";

const base = `${location.origin}${location.pathname.replace(/\/*$/, "/")}`;
render(<Page asker={createAsker(base)} />, document.body);
