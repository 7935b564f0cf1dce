/** An older release runs beside today's nodes only in the modes where its protocol differs from that of the next one. */
import { EIGHTH, FIFTH, FOURTH, NINTH, SEVENTH, SIXTH, TENTH, THIRD } from "./releases.ts";
import { testRolling } from "./rolling.ts";

// 0.3.0 has no zones, and its pushes can split a transaction. With agreed keys, all other keys replicate as in the default mode.
testRolling(THIRD, "ring");
testRolling(THIRD, "agreed");
// 0.4.0 has older pings, and does not wait for the last primary.
testRolling(FOURTH, "primary");
// 0.5.0 has no voters, and its holders know no consumer groups or binary keys.
testRolling(FIFTH, "primary");
testRolling(FIFTH, "zones");
// The voters of 0.6.0 keep no history.
testRolling(SIXTH, "voters");
// The voters of 0.7.0 know no doubts, and stream pages without points.
testRolling(SEVENTH, "voters");
// 0.8.0 sends a context whole in its repairs, moves and catch-ups.
for (const mode of ["unpartitioned", "zones", "voters"] as const) testRolling(EIGHTH, mode);
// 0.9.0 does not say whether its copy is whole, and cannot answer the sweep's question.
for (const mode of ["unpartitioned", "zones"] as const) testRolling(NINTH, mode);
// 0.10.0 sends no lower bound beside a time that is a guess.
testRolling(TENTH, "unpartitioned");
