import { testLesson } from "../test-lesson.ts";

testLesson("06-expiry");
