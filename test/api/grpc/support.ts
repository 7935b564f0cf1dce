/** gRPC clients that are built only from the shipped .proto files. */
import { join } from "node:path";
import { ROOT } from "../../support/launch.ts";
import * as grpc from "@grpc/grpc-js";
import { loadSync, type Options } from "@grpc/proto-loader";
import { PATIENCE_MS } from "../../support/patience.ts";
import type { Teardown } from "../../support/teardown.ts";

const FOLDER = join(ROOT, "lib/grpc/proto/");
const OPTIONS: Options = { keepCase: true, longs: String, enums: String, defaults: true, oneofs: true };

/* eslint-disable @typescript-eslint/no-explicit-any, @typescript-eslint/no-unsafe-call -- responses are untyped */
export interface GrpcClient {
  /** Rejects with grpc-js's ServiceError. */
  readonly call: (method: string, request: object, metadata?: Record<string, string>, withinMs?: number) => Promise<any>;
  readonly stream: (method: string, metadata?: Record<string, string>) => grpc.ClientDuplexStream<object, any>;
  readonly watch: (method: string, request: object) => grpc.ClientReadableStream<any>;
}

export const proto = (file: string): ReturnType<typeof loadSync> => loadSync(join(FOLDER, file), OPTIONS);

/** `service` as in "kvstore.KvStore". */
export function grpcClient(
  t: Teardown,
  port: number,
  file: string,
  service: string,
  credentials: grpc.ChannelCredentials = grpc.credentials.createInsecure(),
): GrpcClient {
  const Client = service.split(".").reduce<any>((found, name) => found[name], grpc.loadPackageDefinition(proto(file)));
  const client = new Client(`localhost:${port}`, credentials, { "grpc.enable_retries": 0, "grpc.use_local_subchannel_pool": 1 });
  t.teardown(() => client.close());
  const metadataOf = (given: Record<string, string>): grpc.Metadata => {
    const metadata = new grpc.Metadata();
    for (const [name, value] of Object.entries(given)) metadata.set(name, value);
    return metadata;
  };
  return {
    call: (method, request, metadata = {}, withinMs = PATIENCE_MS) =>
      new Promise((resolve, reject) =>
        client[method](request, metadataOf(metadata), { deadline: Date.now() + withinMs }, (error: Error | null, answer: unknown) =>
          error === null ? resolve(answer) : reject(error),
        ),
      ),
    stream: (method, metadata = {}) => client[method](metadataOf(metadata)),
    watch: (method, request) => client[method](request),
  };
}
/* eslint-enable @typescript-eslint/no-explicit-any, @typescript-eslint/no-unsafe-call */
