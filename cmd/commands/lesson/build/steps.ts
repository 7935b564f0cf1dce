/** The checks of each step of examples/build-your-own. Every rule of those pages has one, and no check demands more than they state. */
import type { Check } from "./steps/check.ts";
import { DELETE } from "./steps/deletion.ts";
import { DOTS } from "./steps/dots.ts";
import { PUSH } from "./steps/push.ts";
import { PING_AND_REPAIR } from "./steps/repair.ts";
import { A_SERVER } from "./steps/server.ts";

export const STEPS: readonly { readonly title: string; readonly checks: readonly Check[] }[] = [
  { title: "a server", checks: A_SERVER },
  { title: "push", checks: PUSH },
  { title: "ping and repair", checks: PING_AND_REPAIR },
  { title: "deletions", checks: DELETE },
  { title: "dots and a context", checks: DOTS },
];
