import { testLesson } from "../test-lesson.ts";

testLesson("00-see-it");
