import { testLesson } from "../test-lesson.ts";

testLesson("04-conflicts");
