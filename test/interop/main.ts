/**
 * `npm run clients -- [SECTION…]` tests third-party programs and libraries against real nodes on loopback. It first installs what they
 * need, where possible. `npm run clients -- install` only installs, to prepare a machine for running offline.
 */
import { prepare, type Section } from "./section.ts";

/** One file per protocol. */
const SECTIONS: Readonly<Record<string, () => Promise<{ readonly section: Section }>>> = {
  grpc: () => import("./grpc.ts"),
  redis: () => import("./redis.ts"),
  applications: () => import("./applications.ts"),
  limiters: () => import("./limiters.ts"),
  voters: () => import("./voters.ts"),
  servers: () => import("./servers.ts"),
  locks: () => import("./locks.ts"),
  mqtt: () => import("./mqtt.ts"),
  package: () => import("./package.ts"),
  runtimes: () => import("./runtimes.ts"),
  "redis-suite": () => import("./redis-suite.ts"),
};

const given = process.argv.slice(2);
const onlyInstalls = given[0] === "install";
const names = onlyInstalls ? given.slice(1) : given;
const unknown = names.find((name) => !Object.hasOwn(SECTIONS, name));
if (unknown !== undefined) {
  console.error(`There is no section ${unknown}. Usage: npm run clients -- [install] [${Object.keys(SECTIONS).join("] [")}]`);
  process.exitCode = 2;
} else {
  for (const name of names.length === 0 ? Object.keys(SECTIONS) : names) {
    const { section } = await SECTIONS[name]!();
    console.log(`${name}: ${section.what}`);
    try {
      await prepare(section);
      if (!onlyInstalls && !(await section.run((line) => console.log(line)))) process.exitCode = 1;
    } catch (error) {
      console.log(`  ✘ ${error instanceof Error ? error.message : String(error)}`);
      process.exitCode = 1;
    }
  }
}
