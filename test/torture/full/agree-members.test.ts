/** One situation of `npm run torture -- agree-members`. */
import test from "ava";
import { SITUATIONS } from "../agree-members.ts";

const NAME = "a removed founder restarts alone";

test(`${NAME}, and waits for its group instead of founding another`, (t) => t.notThrowsAsync(SITUATIONS[NAME]!(t, t.log)));
