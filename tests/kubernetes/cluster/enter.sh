#!/bin/bash
# enter.sh COMMAND…: runs it beside the control plane, where kubectl, the cluster's DNS, services and the bucket work.
# There, `on.sh N COMMAND…` runs a command on a machine.
set -euo pipefail
. "$(dirname "$0")/env.sh"
# It shares the cluster's part of the CPU.
echo $$ > "$(grep ^/sys/fs/cgroup/cpu/ "$K8S_STATE/cgroups")/cgroup.procs"
unshare=$(pgrep --parent "$(cat "$K8S_STATE/pid")")
first=$(pgrep --parent "$unshare")
exec nsenter --target "$first" --net --mount --pid --uts --ipc env --ignore-environment --chdir="$PWD" \
  PATH="$K8S_SCRIPTS:$PATH" HOME="$K8S_STATE" K8S_STATE="$K8S_STATE" KUBECONFIG="$KUBECONFIG" \
  AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test-secret AWS_REGION=us-east-1 AWS_ENDPOINT_URL=http://10.99.0.1:8333 "$@"
