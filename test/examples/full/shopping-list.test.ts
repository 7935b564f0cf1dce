import { testLesson } from "../test-lesson.ts";

testLesson("shopping-list");
