/** The contract of the HTTP interface holds with a new incarnation for each write. This file needs its own process. */
import { ageWithEachBatch } from "../../../../support/aging.ts";
import "../collections.test.ts";
import "../kv.test.ts";
import "../policies.test.ts";
import "./types.test.ts";

ageWithEachBatch({ teardown: () => undefined });
