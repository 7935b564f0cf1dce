/** The `grpc.health.v1.Health` service. It reports the same readiness as GET /readyz, and needs no token. */
import { Code, ConnectError, type ServiceImpl } from "@connectrpc/connect";
import type { GrpcDeps } from "./deps.ts";
import { ClusterNode } from "./generated/clusterpb_pb.ts";
import { HealthCheckResponse_ServingStatus as Status, type Health } from "./generated/health_pb.ts";
import { KvStore } from "./generated/kvstore_pb.ts";

const SERVICE_NAMES: ReadonlySet<string> = new Set(["", KvStore.typeName, ClusterNode.typeName]);

const POLL_INTERVAL_MS = 500;

export function createHealth({ notReady, stopping }: Pick<GrpcDeps, "notReady" | "stopping">): ServiceImpl<typeof Health> {
  const statusNow = (): Status => (notReady() === undefined ? Status.SERVING : Status.NOT_SERVING);
  return {
    check({ service }) {
      if (SERVICE_NAMES.has(service)) return { status: statusNow() };
      throw new ConnectError(`unknown service ${JSON.stringify(service)}`, Code.NotFound);
    },
    async *watch({ service }, { signal }) {
      let lastSent: Status | undefined;
      while (!signal.aborted && !stopping.aborted) {
        const status = SERVICE_NAMES.has(service) ? statusNow() : Status.SERVICE_UNKNOWN;
        if (status !== lastSent) yield { status };
        lastSent = status;
        await pause(POLL_INTERVAL_MS, stopping);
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
