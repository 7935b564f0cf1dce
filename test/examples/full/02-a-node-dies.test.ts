import { testLesson } from "../test-lesson.ts";

testLesson("02-a-node-dies");
