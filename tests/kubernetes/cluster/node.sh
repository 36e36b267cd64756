#!/bin/bash
# node.sh N: one machine with containerd, kubelet and kube-proxy, in namespaces and a cgroup of its own.
set -euo pipefail
. "$(dirname "$0")/env.sh"
n=$1 dir=$K8S_STATE/node-$1
if [ $$ != 1 ]; then
  mkdir -p "$dir"/{lib,log,cni}
  enter_cgroup "node-$n" > /dev/null
  unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc "$0" "$n" &
  within 30 pgrep --parent $!
  pgrep --parent $! > "$dir/pid"
  ip link add node-$n type veth peer name eth0 netns "$(cat "$dir/pid")"
  ip link set node-$n master lan up
  touch "$dir/linked"
  wait
  exit
fi
shield
hostname node-$n
mount --bind "$dir/lib" /var/lib
mount --bind "$dir/log" /var/log
mount --bind /dev/null /dev/kmsg
# Only after the mount namespace is private.
mount --make-rshared /
within 30 test -e "$dir/linked"
ip address add 10.99.0.1$n/24 dev eth0
ip link set eth0 up
# Ends at the control plane, which forwards nothing.
ip route add default via 10.99.0.1
for m in $MACHINES; do [ $m = $n ] || ip route add 10.244.$m.0/24 via 10.99.0.1$m; done
echo 1 > /proc/sys/net/ipv4/ip_forward
for v in $VOLUMES; do
  # Like a new ext4 disk, owned by root and with lost+found, and small enough to fill.
  mount --mkdir -t tmpfs -o size=768m,mode=755 tmpfs /var/lib/volumes/$v
  mkdir -m 700 /var/lib/volumes/$v/lost+found
done
cd "$dir"
cat > cni/10-pods.conflist <<Y
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.244.$n.0/24"}]]}}]}
Y
cat > containerd.toml <<Y
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "test.invalid/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$K8S_TOOLS/conda/lib/cni"
conf_dir = "$dir/cni"
Y
# The kubelet changes no kernel setting, and does not react to the host's disk.
cat > kubelet.yaml <<Y
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: { x509: { clientCAFile: $K8S_STATE/pki/ca.crt } }
clusterDNS: [10.99.0.1]
clusterDomain: cluster.local
resolvConf: ""
cgroupDriver: cgroupfs
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
makeIPTablesUtilChains: false
failSwapOn: false
volumePluginDir: /var/lib/kubelet/flex
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 100Mi }
Y
# The size of the conntrack table is a setting of the host.
cat > proxy.yaml <<Y
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: { kubeconfig: $K8S_STATE/pki/proxy.conf }
mode: nftables
clusterCIDR: 10.244.0.0/16
oomScoreAdj: 0
conntrack: { maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s }
Y
containerd --config containerd.toml >> /var/log/containerd.log 2>&1 &
within 60 ctr version
ctr --namespace k8s.io images import "$K8S_TOOLS/images/pause.tar"
kubelet --config kubelet.yaml --kubeconfig "$K8S_STATE/pki/node-$n.conf" --node-ip 10.99.0.1$n \
  --node-labels topology.kubernetes.io/zone=zone-$n >> /var/log/kubelet.log 2>&1 &
kube-proxy --config proxy.yaml >> /var/log/kube-proxy.log 2>&1 &
wait
