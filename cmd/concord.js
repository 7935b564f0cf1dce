/** `node cmd/concord`: the command in a clone. It first installs what running needs, and bundles the sources if they have changed. */
import "./node-version.js";

// No static import and no top-level await: an old Node.js would fail on them before the check above.
void import("../.ci/ensure.mjs").then(({ ensure }) => ensure({ isForRunning: true })).then(() => import("../dist/cmd/main.js"));
