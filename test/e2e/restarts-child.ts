/** A node that kills itself with SIGKILL at one step of its stop. Arguments: the step, the port, the folder and a peer's URL. */
import { Node } from "../../lib/cluster/node/node.ts";
import { startNode } from "../../lib/server/serve.ts";

const [step, port, folder, peer] = process.argv.slice(2) as [string, string, string, string];

function reach(reached: string): void {
  if (reached === step) process.kill(process.pid, "SIGKILL");
}

const stop = Reflect.get(Node.prototype, "stop");
Node.prototype.stop = function (this: Node) {
  reach("draining");
  return stop.call(this);
};

const passWriter = Reflect.get(Node.prototype, "passWriter");
Node.prototype.passWriter = async function (this: Node) {
  reach("stopped");
  setImmediate(() => reach("sending"));
  await passWriter.call(this);
  reach("answered");
};

const node = await startNode({ name: "node1", port: Number(port), address: `http://127.0.0.1:${port}`, folder, peers: [peer] });
await node.ready;
await node.command("INCR visits");
await node.stop();
reach("closed");
