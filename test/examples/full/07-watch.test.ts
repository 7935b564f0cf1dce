import { testLesson } from "../test-lesson.ts";

testLesson("07-watch");
