import { testLesson } from "../test-lesson.ts";

testLesson("queue");
