import { testPage } from "../test-lesson.ts";

testPage("examples/drills/README.md");
