import { testLesson } from "../test-lesson.ts";

testLesson("08-embedding");
