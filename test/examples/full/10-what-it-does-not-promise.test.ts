import { testLesson } from "../test-lesson.ts";

testLesson("10-what-it-does-not-promise");
