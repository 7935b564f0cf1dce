import test from "ava";
import { gcFlagsFor } from "../../lib/runtime/gc-flags.ts";

const LARGE = { v8Version: "14.6.202.34-node.59", memoryBytes: 4e9, given: [] };

test("a smaller container gets fewer flags, and another V8 gets none", (t) => {
  t.deepEqual(
    [4e9, 560e6, 280e6].map((memoryBytes) => gcFlagsFor({ ...LARGE, memoryBytes }).length),
    [3, 1, 0],
  );
  t.deepEqual(gcFlagsFor({ ...LARGE, v8Version: "14.60.1" }), []);
});

test("a flag that the user has given stays as it is, in any spelling", (t) => {
  const given = ["--no-external-memory-accounted-in-global-limit", "--heap_growing_percent=30"];
  t.deepEqual(gcFlagsFor({ ...LARGE, given }), ["--external-memory-max-growing-factor=3"]);
});
