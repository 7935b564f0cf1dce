import { testLesson } from "../test-lesson.ts";

testLesson("15-a-cut-cable-and-voters");
