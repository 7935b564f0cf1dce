import { testLesson } from "../test-lesson.ts";

// The lesson writes a TypeScript file, so it needs tsx.
testLesson("11-your-own-merge-rule");
