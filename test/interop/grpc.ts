/** Python's grpcio, with stubs generated from the shipped .proto files, against a node with and without TLS. */
import { spawn } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { certificatesFor, clusterKeyFile, tokenFile, WRITE_TOKEN } from "../support/secrets.ts";
import type { Teardown } from "../support/teardown.ts";
import { runChecks, startServer, type Check, type Section } from "./section.ts";

const PROTO = fileURLToPath(new URL("../../lib/grpc/proto/", import.meta.url));

/** Arguments: the port, and for TLS the CA certificate and a token. */
const PYTHON = `
import sys, time, grpc
import kvstore_pb2 as kv, kvstore_pb2_grpc, clusterpb_pb2 as cluster, clusterpb_pb2_grpc, health_pb2, health_pb2_grpc

address = "localhost:" + sys.argv[1]
metadata = []
if len(sys.argv) > 2:
    channel = grpc.secure_channel(address, grpc.ssl_channel_credentials(open(sys.argv[2], "rb").read()))
    metadata = [("authorization", "Bearer " + sys.argv[3])]
else:
    channel = grpc.insecure_channel(address)

store = kvstore_pb2_grpc.KvStoreStub(channel)
assert store.Put(kv.PutRequest(key="hello", value="Welt, größer"), metadata=metadata).success
found = store.Get(kv.GetRequest(key="hello"), metadata=metadata)
assert [version.value for version in found.versions] == ["Welt, größer"], found
assert found.versions[0].vector_clock.entries[0].counter > 10**18
assert store.Get(kv.GetRequest(key="none"), metadata=metadata).error_message == "key not found"
large = "x" * 900_000
assert store.Put(kv.PutRequest(key="large", value=large), metadata=metadata).success
assert store.Get(kv.GetRequest(key="large"), metadata=metadata).versions[0].value == large

node = clusterpb_pb2_grpc.ClusterNodeStub(channel)
run = lambda command, key, *args: node.RunCommand(cluster.CommandRequest(command=command, key=key, args=args), metadata=metadata)
assert run("HSET", "h", b"name", b"Ann").number == 1
run("HSET", "h", b"code", b"1234", b"2")
assert run("HGET", "h", b"code").value == b"1234"
commands = [cluster.CommandRequest(command="INCR", key="n") for _ in range(1000)]
assert [answer.number for answer in node.StreamCommand(iter(commands), metadata=metadata)] == list(range(1, 1001))
assert node.Heartbeat(cluster.HeartbeatRequest(), metadata=metadata).node_id == "n1"
deadline = time.time() + 60
while run("HGET", "h", b"code").WhichOneof("result") and time.time() < deadline:
    time.sleep(0.2)
assert dict(run("HGETALL", "h").fields.fields) == {"name": b"Ann"}
assert health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest()).status == 1

try:
    store.Put(kv.PutRequest(key="k", value="v"), metadata=[("authorization", "Bearer wrong")])
    assert len(sys.argv) == 2
except grpc.RpcError as error:
    assert error.code() == grpc.StatusCode.UNAUTHENTICATED and "token" in error.details(), error
`;

export const section: Section = {
  what: "gRPC with Python's grpcio",
  debian: {
    "python3-grpcio": ["/usr/bin/python3", "-c", "import grpc"],
    "protobuf-compiler": ["protoc", "--version"],
    "protobuf-compiler-grpc": ["sh", "-c", "command -v grpc_python_plugin"],
  },
  npm: {},
  async run(print) {
    const ends: (() => unknown)[] = [];
    const t: Teardown = { teardown: (end: () => unknown) => void ends.push(end) };
    try {
      return await runChecks(await checksIn(t), print);
    } finally {
      for (const end of ends.reverse()) await end();
    }
  },
};

async function checksIn(t: Teardown): Promise<Check[]> {
  const folder = await mkdtemp(join(tmpdir(), "concord-grpc-"));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const files = ["kvstore.proto", "clusterpb.proto", "health.proto"];
  const plugin = "--plugin=protoc-gen-grpc_python=/usr/bin/grpc_python_plugin";
  await run("protoc", ["-I", PROTO, `--python_out=${folder}`, `--grpc_python_out=${folder}`, plugin, ...files], folder);
  await writeFile(join(folder, "use.py"), PYTHON);
  const use = async (options: Partial<ServeOptions>, ...shown: readonly string[]): Promise<void> => {
    const node = await startServer({ name: "n1", ...options });
    t.teardown(() => node.stop());
    await run("/usr/bin/python3", ["use.py", String(node.port), ...shown], folder);
  };
  return [
    { name: "all client methods", run: () => use({}) },
    {
      name: "all client methods with TLS and tokens",
      async run() {
        const tls = (await certificatesFor(t, ["localhost"])).paths("localhost");
        await use({ tls, clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) }, tls.ca, WRITE_TOKEN);
      },
    },
  ];
}

function run(program: string, args: readonly string[], cwd: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd, stdio: ["ignore", "ignore", "pipe"], timeout: 120_000 });
    let output = "";
    child.stderr.on("data", (bytes: Buffer) => (output += bytes.toString()));
    child.on("error", reject);
    child.on("close", (code) =>
      code === 0 ? resolve() : reject(new Error(`${program} failed: ${output.trim().split("\n").slice(-3).join(" ")}`)),
    );
  });
}
