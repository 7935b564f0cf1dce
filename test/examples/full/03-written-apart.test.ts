import { testLesson } from "../test-lesson.ts";

testLesson("03-written-apart");
