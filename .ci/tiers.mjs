/** What a test file needs, and so its tier. Both follow from the modules of test/ that it imports, so there is no list to keep. */
import { readFileSync } from "node:fs";

/** The few tests with real processes that `npm test` runs. */
const SMOKE = /^test\/smoke\//;

/** These belong to the full tier although they start no process. */
const SLOW = /^test\/(e2e\/|released\/|api\/redis\/large-collections)/;

/** So do these, which race against real timers, and can fail on a starved machine. */
const TIMED = /^test\/(api\/redis\/long-commands|api\/http\/exchange\/deadlines|net\/transport\/slow-line)/;

/** To peers and clients with short timeouts, a starved node is down. These files need such timeouts, so nothing runs beside them. */
const ALONE = /^test\/(torture\/primary\/campaign|torture\/members|interop\/failover\/cut)/;

/** Started last, one of these would run alone at the end. */
const LONGEST = /^test\/(crossing|torture|released|examples\/(rolling|manual)|interop|e2e|web)/;

/** Quick files share this many processes, which saves each file a second of loading and of warming up. */
const SHARED_PROCESSES = 5;

export class TestFiles {
  #modules;

  /** `modules`: the inputs of esbuild's metafile. */
  constructor(modules) {
    this.#modules = modules;
  }

  isQuick(file) {
    const startsProcesses = (module) => this.#modules[module].imports.some(({ path }) => path === "node:child_process");
    return SMOKE.test(file) || !(SLOW.test(file) || TIMED.test(file) || this.#reachedFrom(file).some(startsProcesses));
  }

  /** Lists of the files that share a process. A file opts out by a comment. Neighbours cost about the same, so they are spread. */
  grouped(files) {
    const shared = files.filter((file) => this.isQuick(file) && !readFileSync(file, "utf8").includes("needs its own process")).sort();
    const groups = Array.from({ length: SHARED_PROCESSES }, (_, group) => shared.filter((_, at) => at % SHARED_PROCESSES === group));
    return [...groups, ...files.filter((file) => !shared.includes(file)).map((file) => [file])];
  }

  runsAlone(file) {
    return ALONE.test(file);
  }

  /** The programs that the file asks for with `needTool`. */
  toolsOf(file) {
    const texts = this.#reachedFrom(file).map((path) => readFileSync(path, "utf8"));
    return texts.flatMap((text) => [...text.matchAll(/needTool\("([\w-]+)"\)/g)].map(([, tool]) => tool));
  }

  longestFirst(bundles) {
    return bundles.toSorted(({ file: a }, { file: b }) => LONGEST.test(b) - LONGEST.test(a) || b.localeCompare(a));
  }

  #reachedFrom(file) {
    const reached = new Set([file]);
    for (const module of reached) for (const { path } of this.#modules[module].imports) if (path.startsWith("test/")) reached.add(path);
    return [...reached];
  }
}
