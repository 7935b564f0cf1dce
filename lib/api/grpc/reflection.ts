/**
 * Server reflection, which tools such as grpcurl use to list services and fetch their descriptors. Versions v1 and v1alpha use the same
 * messages.
 */
import { toBinary, type DescFile, type DescService } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import type { ServerReflectionRequest } from "./generated/reflection_pb.ts";

const NOT_FOUND = 5;
const UNIMPLEMENTED = 12;

type ReflectionRequest = Pick<ServerReflectionRequest, "host" | "messageRequest">;

type MessageResponse =
  | { readonly case: "fileDescriptorResponse"; readonly value: { readonly fileDescriptorProto: Uint8Array[] } }
  | { readonly case: "listServicesResponse"; readonly value: { readonly service: { readonly name: string }[] } }
  | { readonly case: "errorResponse"; readonly value: { readonly errorCode: number; readonly errorMessage: string } };

interface ReflectionResponse {
  readonly validHost: string;
  readonly originalRequest: { readonly host: string; readonly messageRequest: ReflectionRequest["messageRequest"] };
  readonly messageResponse: MessageResponse;
}

export function createReflection(services: readonly DescService[]) {
  const files = services.map(({ file }) => file);
  const respond = ({ messageRequest: { case: kind, value } }: ReflectionRequest): MessageResponse => {
    if (kind === "listServices")
      return { case: "listServicesResponse", value: { service: services.map(({ typeName }) => ({ name: typeName })) } };
    const isSymbol = kind === "fileContainingSymbol";
    if (!isSymbol && kind !== "fileByFilename") return failed(UNIMPLEMENTED, "extensions are not supported");
    const file = files.find((one) => (isSymbol ? declares(one, value) : `${one.name}.proto` === value));
    if (file === undefined) return failed(NOT_FOUND, `${JSON.stringify(value)} was not found`);
    return { case: "fileDescriptorResponse", value: { fileDescriptorProto: [toBinary(FileDescriptorProtoSchema, file.proto)] } };
  };
  return async function* (requests: AsyncIterable<ReflectionRequest>): AsyncIterable<ReflectionResponse> {
    for await (const request of requests) {
      const { host, messageRequest } = request;
      yield { validHost: host, originalRequest: { host, messageRequest }, messageResponse: respond(request) };
    }
  };
}

function declares({ services, messages, enums }: DescFile, symbol: string): boolean {
  return [...services, ...messages, ...enums].some(({ typeName }) => symbol === typeName || symbol.startsWith(`${typeName}.`));
}

function failed(errorCode: number, errorMessage: string): MessageResponse {
  return { case: "errorResponse", value: { errorCode, errorMessage } };
}
