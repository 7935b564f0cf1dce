/** The comparisons with Redis again, while each script gives up its turn before every command and after every member. */
import { TURN } from "../../../../lib/runtime/turns.ts";
import { STEP } from "../../../../lib/core/steps.ts";
import "../gate/compatibility.test.ts";

// This file needs its own process.
STEP.items = 1;
TURN.endsAfterEachStep = true;
