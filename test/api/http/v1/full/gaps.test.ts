/** Collections and version tokens keep their contracts on stores with gaps in the context. This file needs its own process. */
import { leaveGaps } from "../../../../support/aging.ts";
import "../../../../core/collections/commands.test.ts";
import "../../../../core/collections/gate/laws.test.ts";
import "../../../../core/collections/reads.test.ts";
import "../../../../core/collections/gate/version-token.test.ts";
import "../collections.test.ts";
import "../kv.test.ts";
import "../policies.test.ts";
import "./types.test.ts";

leaveGaps({ teardown: () => undefined });
