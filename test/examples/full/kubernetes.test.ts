/** Checks examples/kubernetes against the Kubernetes schema, and runs its pods, probes, hook and commands as processes. */
import { execFile, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import { StatefulSet, type IStatefulSet } from "kubernetes-models/apps/v1/StatefulSet";
import { PodDisruptionBudget } from "kubernetes-models/policy/v1/PodDisruptionBudget";
import { Pod, type IPod } from "kubernetes-models/v1/Pod";
import type { IEnvVar } from "kubernetes-models/v1/EnvVar";
import type { IProbe } from "kubernetes-models/v1/Probe";
import { Service } from "kubernetes-models/v1/Service";
import { parse, parseAllDocuments } from "yaml";
import type { NodeReport } from "../../../lib/client/sdk/client.ts";
import { readClientToken } from "../../../lib/net/auth/tokens.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { createClient } from "../../support/patience.ts";
import { freePorts } from "../../support/ports.ts";
import { pairs } from "../../support/process-clusters.ts";
import { plainEnvironment } from "../../support/processes.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { readText, unlessStalled } from "../test-lesson.ts";
import { compared, related } from "../../support/explained.ts";

const MODELS = { Service, PodDisruptionBudget, StatefulSet };
const OBJECTS = parseAllDocuments(readText("examples/kubernetes/concord.yaml")).map((one) => one.toJS() as { kind: keyof typeof MODELS });
const SET = (OBJECTS.find(({ kind }) => kind === "StatefulSet") as IStatefulSet).spec!;
const CONTAINER = SET.template.spec!.containers[0]!;
const CHECK = parse(readText("examples/kubernetes/check-disk.yaml")) as IPod;
const PODS = Array.from({ length: SET.replicas! }, (_, at) => `concord-${at}`);
const [RING_COMMANDS, FOR_VOTERS] = readText("examples/kubernetes/README.md")
  .replace(/^for pod in (.*); do\n([^]*?)^done/m, (_, pods: string, body: string) =>
    pods.replace(/\S+/g, (pod) => body.replaceAll("$pod", pod)),
  )
  .split("## Voters")
  .map((part): string[] => part.match(/(?<=^ *)(concord|kubectl) .*?(?= &&| \|\||$)/gm)!) as [string[], string[]];
const VOTER_COMMANDS = RING_COMMANDS.map((line) =>
  line.startsWith("kubectl apply") ? FOR_VOTERS[0]! : line.endsWith("concord ring") ? FOR_VOTERS[1]! : line,
);

/** The container's variables after the patch of kustomization.yaml, which merges them by name. */
function patchedVariables(): IEnvVar[] {
  const { patches } = parse(readText("examples/kubernetes/kustomization.yaml")) as { patches: { patch: string }[] };
  const { env = [] } = (parse(patches[0]!.patch) as IStatefulSet).spec!.template.spec!.containers[0]!;
  return [...env.filter((one) => !("$patch" in one)), ...CONTAINER.env!.filter(({ name }) => env.every((one) => one.name !== name))];
}

test("the objects match the Kubernetes schema", (t) => {
  t.is(OBJECTS.length, 4);
  for (const object of OBJECTS) t.notThrows(() => new MODELS[object.kind](object as never).validate(), object.kind);
  t.notThrows(() => new Pod(CHECK).validate());
  t.throws(() => new StatefulSet({ spec: { ...SET, replicas: "3" as never } }).validate(), { message: /replicas/ });
});

test("the pods fit beside a tainted machine and in a restricted namespace, and no update deletes one", (t) => {
  t.like(SET.template.spec, {
    topologySpreadConstraints: [{ nodeTaintsPolicy: "Honor" }],
    securityContext: { seccompProfile: { type: "RuntimeDefault" } },
  });
  t.true(...compared(CONTAINER.livenessProbe!.terminationGracePeriodSeconds!, "<", SET.template.spec!.terminationGracePeriodSeconds!));
  t.is(SET.updateStrategy?.type, "OnDelete");
  t.regex(CONTAINER.env!.find(({ name }) => name === "CONCORD_ADDRESS")!.value!, /\.\$\(NAMESPACE\)\.svc:/);
});

/** The variables of the image and the container, with loopback ports and folders in place of the pod's network and mounts. */
function environmentOf(pod: string, ports: readonly number[], home: string, variablesOfPod: readonly IEnvVar[]): NodeJS.ProcessEnv {
  const portOf = (name: string): string => String(ports[PODS.indexOf(name)]);
  const ofImage = [...readText("examples/containers/Containerfile").matchAll(/(CONCORD_\w+)=(\S+)/g)].map(([, name, value]) => [
    name!,
    value!,
  ]);
  const ofPod = variablesOfPod.map(({ name, value = pod }) => [name, value.replace("$(CONCORD_ID)", pod)]);
  const local = (value: string): string =>
    value
      .replace(new RegExp(`^${CONTAINER.ports![0]!.containerPort}$`), portOf(pod))
      .replace("0.0.0.0", "127.0.0.1")
      .replace(
        new RegExp(`//([\\w-]+)\\.${SET.serviceName}\\.\\$\\(NAMESPACE\\)\\.svc:8001`, "g"),
        (_, name: string) => `//127.0.0.1:${portOf(name)}`,
      )
      .replace(/^\/data$/, join(home, `data-${pod}`))
      .replace(/^\/secrets\//, join(home, "secrets/"));
  const variables = Object.fromEntries([...ofImage, ...ofPod].map(([name, value]) => [name!, local(value!)]));
  return { ...plainEnvironment(), ...variables, CONCORD_NODE: `http://127.0.0.1:${portOf(pod)}` };
}

/** Plays the Service: a pod gets requests from this call, until the result is called before its stop. */
type WhenReady = (pod: string, send: (path: string, body?: string) => Promise<Response>) => Promise<() => Promise<void>>;

/** Runs the commands. Resolves with a client of each pod. */
async function play(t: ExecutionContext, commands: readonly string[], whenReady?: WhenReady) {
  let variables = CONTAINER.env!;
  const served = new Map<string, (() => Promise<void>) | undefined>();
  const [home, ports] = [await temporaryFolder(t), await freePorts(PODS.length)];
  const running = new Map<string, { readonly child: ChildProcess; readonly ended: Promise<unknown> }>();
  t.teardown(async () => void (await Promise.all(Array.from(running.values(), ({ child, ended }) => (child.kill("SIGKILL"), ended)))));
  const run = async ([program, ...words]: readonly string[], env: NodeJS.ProcessEnv): Promise<string> => {
    t.is(program, "concord");
    const inHome = words.map((word) => (/^(cluster\.key|tokens)$/.test(word) ? join(home, word) : word));
    return (await promisify(execFile)(process.execPath, [...MAIN, ...inHome], { cwd: ROOT, env })).stdout;
  };
  const start = (pod: string): void => {
    const env = environmentOf(pod, ports, home, variables);
    const child = spawn(process.execPath, [...MAIN, ...CONTAINER.args!], { cwd: ROOT, env, stdio: "ignore" });
    running.set(pod, { child, ended: once(child, "close") });
  };
  const stop = async (pod: string): Promise<void> => {
    t.is(await run(CONTAINER.lifecycle!.preStop!.exec!.command!, environmentOf(pod, ports, home, variables)), "yes\n");
    await served.get(pod)?.();
    served.delete(pod);
    running.get(pod)!.child.kill("SIGTERM");
    await running.get(pod)!.ended;
    running.delete(pod);
  };
  const passes = async (pod: string, { httpGet }: IProbe): Promise<boolean> =>
    (await fetch(`http://127.0.0.1:${ports[PODS.indexOf(pod)]}${httpGet!.path}`).catch(() => undefined))?.ok === true;
  /** Concord's client would hide an outage, because it repeats requests. */
  const send = (pod: string, path: string, body?: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${ports[PODS.indexOf(pod)]}${path}`, {
      headers: { authorization: `Bearer ${readClientToken(join(home, "tokens"))}`, "content-type": "application/json" },
      ...(body === undefined ? {} : { method: "POST", body }),
    });
  const untilReady = async (): Promise<void> => {
    for (const pod of PODS) {
      await waitFor(`${pod} to be ready`, () => passes(pod, CONTAINER.readinessProbe!));
      if (!served.has(pod)) served.set(pod, await whenReady?.(pod, (path, body) => send(pod, path, body)));
      t.true(await passes(pod, CONTAINER.livenessProbe!));
    }
  };
  const clientOf = (at: number) => {
    const client = createClient({ node: `http://127.0.0.1:${ports[at]}`, token: readClientToken(join(home, "tokens")) });
    t.teardown(() => client.close());
    return client;
  };
  const checked = new Set<string>();
  let hasController = false;
  const kubectl: Readonly<Record<string, (words: string[]) => Promise<void>>> = {
    async create(words) {
      if (words[0]!.endsWith("check-disk.yaml")) {
        const claim = CHECK.spec!.volumes![0]!.persistentVolumeClaim!.claimName;
        const [program, ...args] = CHECK.spec!.containers[0]!.command!.map((word) => word.replace(/^\/data/, join(home, claim)));
        await promisify(execFile)(program!, args);
        return void checked.add(claim);
      }
      mkdirSync(join(home, "secrets"));
      const files = words.flatMap((word) => /^--from-file=(.*)/.exec(word)?.[1] ?? []);
      for (const file of files) copyFileSync(join(home, file), join(home, "secrets", file));
    },
    async apply([source]) {
      variables = source === "--kustomize=examples/kubernetes" ? patchedVariables() : CONTAINER.env!;
      const isFirst = running.size === 0;
      hasController = true;
      PODS.filter((pod) => !running.has(pod)).forEach(start);
      await untilReady();
      if (isFirst) await clientOf(0).request("POST", "/store", JSON.stringify(pairs("key", 200)));
    },
    wait: async ([name]) => (name === "pod/check-disk" ? undefined : untilReady()),
    async exec([pod, , ...words]) {
      await waitFor(words.join(" "), () => run(words, environmentOf(pod!, ports, home, variables)).catch(unlessStalled));
    },
    async delete(names) {
      const [kind, name = ""] = names[0]!.split("/");
      if (kind === "statefulset") hasController = false;
      if (kind === "persistentvolumeclaim" && t.true(...related(checked, "has", name))) rmSync(join(home, name), { recursive: true });
      if (!running.has(name)) return;
      await stop(name);
      if (hasController) start(name);
    },
  };

  for (const command of commands) {
    const [program, verb, ...words] = command.split(" ");
    await (program === "kubectl" ? kubectl[verb!]!(words) : run(command.split(" "), plainEnvironment()));
  }
  for (const leave of served.values()) await leave?.();
  return PODS.map((_, at) => clientOf(at));
}

test("the page's commands start the ring, restart it and replace a disk, and no key is lost", async (t) => {
  for (const client of await play(t, RING_COMMANDS)) t.like(await client.status(), { keysHere: 200, partitions: { nodes: 3 } });
});

test("with voters, a pod is ready only when it counts, and no request to a ready pod fails", async (t) => {
  const [numbers, errors] = [[] as number[], [] as string[]];
  const clients = await play(t, VOTER_COMMANDS, async (pod, send) => {
    const { primary } = (await (await send("/status")).json()) as NodeReport;
    t.is(primary?.voters?.members.find(({ name }) => name === pod)?.state, "counts");
    let isReady = true;
    t.teardown(() => void (isReady = false));
    const count = async (): Promise<void> => {
      const response = await send("/v1/kv/counter/increment", '{"by":1}');
      if (!response.ok) throw new Error(await response.text());
      numbers.push(((await response.json()) as { value: number }).value);
    };
    const counting = (async () => {
      for (; isReady; await sleep(20)) await count().catch((error: unknown) => errors.push(`${pod}: ${String(error)}`));
    })();
    return () => ((isReady = false), counting);
  });
  t.deepEqual(errors, []);
  t.deepEqual([new Set(numbers).size, Math.max(...numbers)], [numbers.length, numbers.length]);
  for (const client of clients) await waitFor("all keys", async () => (await client.status()).keys === 201);
});
