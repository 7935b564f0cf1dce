import { testLesson } from "../test-lesson.ts";

testLesson("12-agreed-keys");
