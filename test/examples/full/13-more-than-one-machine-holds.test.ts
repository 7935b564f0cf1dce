import { testLesson } from "../test-lesson.ts";

testLesson("13-more-than-one-machine-holds");
