/** The newest release works beside today's nodes in every mode. */
import { NEWEST } from "./releases.ts";
import { testRolling } from "./rolling.ts";

for (const mode of ["unpartitioned", "zones", "agreed", "primary", "voters"] as const) testRolling(NEWEST, mode);
