/** For `node --require`, before a program that does not call short-lived.cjs itself: most have loaded by then. */
setTimeout(require("./short-lived.cjs"), 300).unref();
