/** `grpc.health.v1.Health`: whether clients should be sent here, as GET /readyz says it. Anybody may ask. */
import { Code, ConnectError, type ServiceImpl } from "@connectrpc/connect";
import type { GrpcDeps } from "./deps.ts";
import { ClusterNode } from "./generated/clusterpb_pb.ts";
import { HealthCheckResponse_ServingStatus as Status, type Health } from "./generated/health_pb.ts";
import { KvStore } from "./generated/kvstore_pb.ts";

const KNOWN: ReadonlySet<string> = new Set(["", KvStore.typeName, ClusterNode.typeName]);

const LOOK_EVERY_MS = 500;

export function createHealth({ notReady, stopping }: Pick<GrpcDeps, "notReady" | "stopping">): ServiceImpl<typeof Health> {
  const statusNow = (): Status => (notReady() === undefined ? Status.SERVING : Status.NOT_SERVING);
  return {
    check({ service }) {
      if (KNOWN.has(service)) return { status: statusNow() };
      throw new ConnectError(`there is no service ${JSON.stringify(service)} here`, Code.NotFound);
    },
    async *watch({ service }, { signal }) {
      let told: Status | undefined;
      while (!signal.aborted && !stopping.aborted) {
        const status = KNOWN.has(service) ? statusNow() : Status.SERVICE_UNKNOWN;
        if (status !== told) yield { status };
        told = status;
        await pause(LOOK_EVERY_MS, stopping);
      }
      if (stopping.aborted) yield { status: Status.NOT_SERVING };
    },
  };
}

function pause(ms: number, stopping: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      stopping.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    stopping.addEventListener("abort", end);
  });
}
