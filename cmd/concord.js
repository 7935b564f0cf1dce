/** `node cmd/concord`: the command in a clone. It first installs what running needs, and bundles the sources if they have changed. */
import { ensure } from "../.ci/ensure.mjs";

ensure({ isForRunning: true });
await import("../dist/cmd/main.js");
