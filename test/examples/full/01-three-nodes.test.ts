import { testLesson } from "../test-lesson.ts";

testLesson("01-three-nodes", { compiles: true });
