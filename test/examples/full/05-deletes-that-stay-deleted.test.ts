import { testLesson } from "../test-lesson.ts";

testLesson("05-deletes-that-stay-deleted");
