"""Compares encoded file descriptors, in import order, with those of `opentelemetry-proto`."""

import importlib
import pathlib
import sys

from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool


def wire_contract(encoded):
    file = FileDescriptorProto.FromString(encoded)
    file.ClearField("options")
    for service in file.service:
        service.method[0].ClearField("options")
    for outer in file.message_type:
        for message in [outer, *outer.nested_type]:
            message.ClearField("reserved_range")
            message.field.sort(key=lambda field: field.number)
    return file


pool = DescriptorPool()
for path in sys.argv[1:]:
    served = pathlib.Path(path).read_bytes()
    name = pool.AddSerializedFile(served).name
    module = importlib.import_module(name.removesuffix(".proto").replace("/", ".") + "_pb2")
    assert wire_contract(served) == wire_contract(module.DESCRIPTOR.serialized_pb), name
