"""Follows events over gRPC, and prints each as a line of JSON.

Usage: subscribe.py ADDRESS [TOPIC ...]

It needs the modules that `grpc_tools.protoc` generates from `proto` (docs/reference/streams.md).
"""

import json
import os
import sys
import time
from collections.abc import Iterator

import grpc
from google.protobuf.json_format import MessageToDict
from watershed.v1 import event_pb2, subscribe_pb2, subscribe_pb2_grpc

# One event can be larger than gRPC's default of 4 MiB. A client with that limit would fail at it
# after every reconnection.
OPTIONS = [("grpc.max_receive_message_length", -1)]
RETRIED = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.ABORTED}


def whole(batch: event_pb2.EventBatch) -> Iterator[event_pb2.Event]:
    """A batch has the columns that its events share only once, such as their type and service."""
    for own in batch.events:
        event = event_pb2.Event()
        if own.shared:
            event.CopyFrom(batch.shared[own.shared - 1])
        event.MergeFrom(own)
        event.ClearField("shared")
        yield event


def follow(address: str, topics: list[str]) -> Iterator[event_pb2.Event]:
    """Yields each event once, from the earliest on, and resumes after a lost connection."""
    service = subscribe_pb2_grpc.SubscribeServiceStub(grpc.insecure_channel(address, OPTIONS))
    key = os.environ.get("WATERSHED_KEY")
    request = subscribe_pb2.SubscribeRequest(filter=subscribe_pb2.Filter(topics=topics), earliest=True)
    while True:
        try:
            for message in service.Subscribe(request, metadata=[("x-api-key", key)] if key else []):
                if message.HasField("gap"):
                    print(f"events are missing: {MessageToDict(message.gap)}", file=sys.stderr)
                yield from whole(message.delivery.batch)
                request.resume_token = message.resume_token
        except grpc.RpcError as error:
            if error.code() not in RETRIED:
                raise
            print(f"reconnecting: {error.details()}", file=sys.stderr)
        time.sleep(1)


if __name__ == "__main__":
    for event in follow(sys.argv[1], sys.argv[2:]):
        print(json.dumps(MessageToDict(event, preserving_proto_field_name=True)), flush=True)
