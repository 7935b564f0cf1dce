/**
 * Starts the program in `npm test`, where it lies beside main.function, the text of main.cjs as a function (compile.mjs). V8 has kept what it compiled of it, which saves each of some
 * hundred processes a quarter of its start.
 */
const { readFileSync, writeFileSync } = require("node:fs");
const { Script } = require("node:vm");

const filename = `${__dirname}/main.cjs`;
const kept = `${__dirname}/main.compiled`;
const keeps = process.env.KEEP_COMPILED !== undefined;

// What is not ASCII esbuild has written as such.
const source = readFileSync(`${__dirname}/main.function`, "latin1");
const script = new Script(source, { filename, cachedData: keeps ? undefined : readFileSync(kept) });
if (keeps) process.once("exit", () => writeFileSync(kept, script.createCachedData()));
script.runInThisContext()(exports, require, module, filename, __dirname, (module) => import(module));
// What is kept fits only the flags under which it was made.
const expectShortLife = require("../../.ci/short-lived.cjs");
// The simulator lets nothing come in between.
if (process.argv[2] === "simulate") expectShortLife();
else if (!keeps) setImmediate(expectShortLife.mostlyIdle);
