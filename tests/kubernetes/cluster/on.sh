#!/bin/bash
# on.sh N COMMAND…: runs it on machine N. Works beside the control plane.
set -euo pipefail
exec nsenter --target "$(cat "$K8S_STATE/node-$1/pid")" --mount --net --pid "${@:2}"
