/** Server reflection: tools such as grpcurl ask which services there are, and then for the files that describe them. Both versions of the protocol have the same messages. */
import { toBinary, type DescFile, type DescService } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import type { ServerReflectionRequest } from "./generated/reflection_pb.ts";

const NOT_FOUND = 5;
const UNIMPLEMENTED = 12;

type Asked = Pick<ServerReflectionRequest, "host" | "messageRequest">;

type Told =
  | { readonly case: "fileDescriptorResponse"; readonly value: { readonly fileDescriptorProto: Uint8Array[] } }
  | { readonly case: "listServicesResponse"; readonly value: { readonly service: { readonly name: string }[] } }
  | { readonly case: "errorResponse"; readonly value: { readonly errorCode: number; readonly errorMessage: string } };

interface Answered {
  readonly validHost: string;
  readonly originalRequest: { readonly host: string; readonly messageRequest: Asked["messageRequest"] };
  readonly messageResponse: Told;
}

export function createReflection(services: readonly DescService[]) {
  const files = services.map(({ file }) => file);
  const tell = ({ messageRequest: { case: kind, value } }: Asked): Told => {
    if (kind === "listServices")
      return { case: "listServicesResponse", value: { service: services.map(({ typeName }) => ({ name: typeName })) } };
    const isSymbol = kind === "fileContainingSymbol";
    if (!isSymbol && kind !== "fileByFilename") return failed(UNIMPLEMENTED, "there are no extensions here");
    const file = files.find((one) => (isSymbol ? declares(one, value) : `${one.name}.proto` === value));
    if (file === undefined) return failed(NOT_FOUND, `${JSON.stringify(value)} is not here`);
    return { case: "fileDescriptorResponse", value: { fileDescriptorProto: [toBinary(FileDescriptorProtoSchema, file.proto)] } };
  };
  return async function* (requests: AsyncIterable<Asked>): AsyncIterable<Answered> {
    for await (const asked of requests) {
      const { host, messageRequest } = asked;
      yield { validHost: host, originalRequest: { host, messageRequest }, messageResponse: tell(asked) };
    }
  };
}

function declares({ services, messages, enums }: DescFile, symbol: string): boolean {
  return [...services, ...messages, ...enums].some(({ typeName }) => symbol === typeName || symbol.startsWith(`${typeName}.`));
}

function failed(errorCode: number, errorMessage: string): Told {
  return { case: "errorResponse", value: { errorCode, errorMessage } };
}
