import { testLesson } from "./test-lesson.ts";

testLesson("1-three-nodes", { compiles: true });
