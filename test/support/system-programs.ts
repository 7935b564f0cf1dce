/** The system programs that test files need. `npm test` installs the missing ones where it can, and otherwise skips those files. */
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { needPackage, needTool } from "../torture/tools.ts";
import { findBrowser } from "./browser.ts";

const NEEDS: readonly (readonly [files: RegExp, install: () => unknown])[] = [
  [/^test\/net\/mqtt\/mosquitto\./, () => needTool("mosquitto")],
  [/^test\/api\/(scripting\/compatibility|redis\/differential)\./, () => needTool("redis-server")],
  [/^test\/cmd\/import-redis\./, () => needTool("redis-server")],
  [/^test\/(agree\/|torture\/agree\/campaign|examples\/12-)/, () => needTool("etcd")],
  [/^test\/(web\/browser|agree\/member\/page)\./, findBrowser],
  [/^test\/torture\/(power|disk)\./, () => needTool("strace")],
  [/^test\/(torture\/clock|e2e\/clocks)\./, () => needTool("faketime")],
  [/^test\/(examples[./]|systems\/|api\/http\/(http|v1\/openapi)\.|cmd\/main\.)/, () => needTool("curl")],
  [/^test\/(systems\/raft-store|examples\/manual)\./, () => needTool("etcd")],
  [/^test\/examples\/manual\./, () => needTool("redis-server")],
  [/^test\/examples\/manual\./, () => needPackage("mosquitto-clients", () => spawnSync("mosquitto_pub", ["--help"]).error === undefined)],
];

export function findUnavailableSuites(): { readonly file: string; readonly reason: string }[] {
  const files = readdirSync("test", { recursive: true, encoding: "utf8" })
    .map((name) => `test/${name.replaceAll("\\", "/")}`)
    .filter((file) => file.endsWith(".test.ts") && !file.includes("node_modules"));
  const reasons = new Map<string, string>();
  for (const [pattern, install] of NEEDS) {
    try {
      install();
    } catch (error) {
      for (const file of files) if (pattern.test(file)) reasons.set(file, (error as Error).message);
    }
  }
  return [...reasons].map(([file, reason]) => ({ file, reason }));
}
