#!/bin/bash
# Runs a cluster in new namespaces that have no link to the machine's network, and prints "ready".
# It ends when its standard input is closed, or after K8S_DEADLINE seconds, and then removes its cgroups.
set -euo pipefail
. "$(dirname "$0")/env.sh"
status=0
(
  enter_cgroup "test-kubernetes-$$" > "$K8S_STATE/cgroups"
  # By default the whole cluster would get the share of one process.
  echo 4096 > "$(own_cgroup cpu)/cpu.shares"
  echo $BASHPID > "$K8S_STATE/pid"
  # An empty environment: no proxy or cloud variable reaches a component.
  exec env -i PATH="$PATH" HOME="$K8S_STATE" K8S_TOOLS="$K8S_TOOLS" K8S_STATE="$K8S_STATE" K8S_DNS_CACHE="${K8S_DNS_CACHE:-30}" \
    timeout --foreground --signal KILL "${K8S_DEADLINE:-3600}" \
    unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc "$K8S_SCRIPTS/control-plane.sh"
) || status=$?
while read -r cgroup; do within 60 find "$cgroup" -depth -type d -delete; done < "$K8S_STATE/cgroups"
exit $status
