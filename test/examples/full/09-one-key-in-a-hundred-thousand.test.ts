import { testLesson } from "../test-lesson.ts";

testLesson("09-one-key-in-a-hundred-thousand");
