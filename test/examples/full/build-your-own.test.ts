/** The pages of the course. They show that each solution passes its step, and that the fourth fails the fifth. */
import { testLesson } from "../test-lesson.ts";

for (const step of ["1-a-server", "2-push", "3-ping-and-repair", "4-break-it", "5-dots"])
  testLesson(`build-your-own/${step}`, { isShort: true });
