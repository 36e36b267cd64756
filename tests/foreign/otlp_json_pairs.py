"""Random OTLP requests, each as protobuf and as the JSON of Google's protobuf library.

    otlp_json_pairs.py SEED COUNT

Prints a JSON array of {path, protobuf (base64), json (several spellings)}. The requests are built
from the message descriptors, so they cover every field of the installed OTLP version.
"""

import base64
import json
import math
import random
import sys
from typing import Any

from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor as Field
from google.protobuf.message import Message
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

REQUESTS = {
    "/v1/traces": ExportTraceServiceRequest,
    "/v1/metrics": ExportMetricsServiceRequest,
    "/v1/logs": ExportLogsServiceRequest,
}
VALUES: dict[int, list[Any]] = {
    Field.CPPTYPE_BOOL: [False, True],
    Field.CPPTYPE_INT32: [0, 1, -1, 2**31 - 1, -(2**31)],
    Field.CPPTYPE_UINT32: [0, 1, 2**32 - 1],
    Field.CPPTYPE_INT64: [0, -1, 2**53 + 1, 2**63 - 1, -(2**63)],
    Field.CPPTYPE_UINT64: [0, 1, 1_789_999_000_123_456_789, 2**64 - 1],
    Field.CPPTYPE_DOUBLE: [0.0, -0.0, 0.9707969213500991, 5e-324, 1e308, math.nan, math.inf, -math.inf],
    Field.CPPTYPE_STRING: ["", "null", "url.full", "user.id", 'ü😀"\\\n\0', "x" * 200],
}


def scalar(field: Field) -> Any:
    if field.type == Field.TYPE_ENUM:
        return random.choice([*field.enum_type.values_by_number, 99, -1])
    if field.name.endswith("_id"):
        return random.randbytes(16 if field.name == "trace_id" else 8)
    if field.type == Field.TYPE_BYTES:
        return random.randbytes(random.randrange(6))
    return random.choice(VALUES[field.cpp_type])


def fill(message: Message, depth: int) -> None:
    message.SetInParent()
    chosen = [random.choice(oneof.fields) for oneof in message.DESCRIPTOR.oneofs]
    for field in message.DESCRIPTOR.fields:
        if depth > 12 or random.random() < 0.15 or (field.containing_oneof and field not in chosen):
            continue
        value = getattr(message, field.name)
        if field.is_repeated:
            for _ in range(random.randint(1, 2)):
                if field.message_type:
                    fill(value.add(), depth + 1)
                else:
                    value.append(scalar(field))
        elif field.message_type:
            fill(value, depth + 1)
        else:
            setattr(message, field.name, scalar(field))


def with_hex_ids(fields: dict[str, Any]) -> dict[str, Any]:
    """Writes ids as OTLP specifies them."""
    return {name: base64.b64decode(value).hex().upper() if name.endswith("Id") else value for name, value in fields.items()}


def pair(path: str) -> dict[str, Any]:
    request = REQUESTS[path]()
    fill(request, 0)
    numeric = json_format.MessageToJson(request, use_integers_for_enums=True, indent=None)
    spellings = [
        json_format.MessageToJson(request, indent=None),
        json_format.MessageToJson(
            request, preserving_proto_field_name=True, always_print_fields_with_no_presence=True, indent=None
        ),
        json.dumps(json.loads(numeric, object_hook=with_hex_ids), sort_keys=True, ensure_ascii=False),
    ]
    return {"path": path, "protobuf": base64.b64encode(request.SerializeToString()).decode(), "json": spellings}


random.seed(int(sys.argv[1]))
print(json.dumps([pair(path) for path in REQUESTS for _ in range(int(sys.argv[2]))]))
