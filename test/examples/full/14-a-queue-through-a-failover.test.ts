import { testLesson } from "../test-lesson.ts";

testLesson("14-a-queue-through-a-failover");
