/** The generated code matches the shipped .proto files. `npm run proto` regenerates it. */
import { fromBinary, type DescFile } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema, type DescriptorProto, type FileDescriptorProto } from "@bufbuild/protobuf/wkt";
import test from "ava";
import { file_clusterpb } from "../../../lib/api/grpc/generated/clusterpb_pb.ts";
import { file_clusterpb as file_gokv } from "../../../lib/api/grpc/generated/gokv/clusterpb_pb.ts";
import { file_health } from "../../../lib/api/grpc/generated/health_pb.ts";
import { file_kvstore } from "../../../lib/api/grpc/generated/kvstore_pb.ts";
import { file_reflection_v1alpha } from "../../../lib/api/grpc/generated/reflection-v1alpha_pb.ts";
import { file_reflection } from "../../../lib/api/grpc/generated/reflection_pb.ts";
import { proto } from "./support.ts";
import { compared } from "../../support/explained.ts";

/** Everything that affects the wire format, with one line per field, enum value and method. */
function linesOf({ package: name, messageType, enumType, service }: FileDescriptorProto): string[] {
  const ofMessage = (path: string, { name: own, field, nestedType, enumType: enums }: DescriptorProto): string[] => [
    ...field.map((one) => `${path}.${own}.${one.name} = ${one.number}: ${one.label} ${one.type} ${one.typeName.split(".").at(-1)}`),
    ...nestedType.flatMap((one) => ofMessage(`${path}.${own}`, one)),
    ...enums.flatMap(({ value }) => value.map((one) => `${path}.${own}: ${one.name} = ${one.number}`)),
  ];
  const methods = service.flatMap(({ name: own, method }) =>
    method.map((one) => `${name}.${own}.${one.name}(${one.clientStreaming} ${one.inputType}): ${one.serverStreaming} ${one.outputType}`),
  );
  const lines = [...messageType.flatMap((one) => ofMessage(name, one)), ...enumType.map((one) => one.name), ...methods];
  return lines
    .map((line) => line.replaceAll(/([( ])\.?(?:[\w]+\.)*(\w+)(?=[):]|$)/g, "$1$2").replaceAll(/(Fields|Map)Entry/g, "$1"))
    .sort();
}

const FILES: Readonly<Record<string, DescFile>> = {
  "kvstore.proto": file_kvstore,
  "clusterpb.proto": file_clusterpb,
  "../gokv/clusterpb.proto": file_gokv,
  "health.proto": file_health,
  "reflection.proto": file_reflection,
  "reflection-v1alpha.proto": file_reflection_v1alpha,
};

for (const [name, generated] of Object.entries(FILES)) {
  test(name, (t) => {
    const messages = Object.values(proto(name)).flatMap((one) =>
      "fileDescriptorProtos" in one ? [one as { readonly fileDescriptorProtos: readonly Uint8Array[] }] : [],
    );
    const [written] = messages[0]!.fileDescriptorProtos.map((bytes) => fromBinary(FileDescriptorProtoSchema, bytes));
    t.true(...compared(linesOf(generated.proto).length, ">", 5));
    t.deepEqual(linesOf(written!), linesOf(generated.proto));
  });
}
