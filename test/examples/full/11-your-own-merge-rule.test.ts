import { testLesson } from "../test-lesson.ts";

testLesson("11-your-own-merge-rule");
