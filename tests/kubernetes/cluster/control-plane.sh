#!/bin/bash
# The first process of the cluster's namespaces; started by run.sh. It ends with its standard input.
set -euo pipefail
. "$(dirname "$0")/env.sh"
[ $$ = 1 ] || { echo "use run.sh" >&2; exit 1; }
shield
hostname control-plane
cd "$K8S_STATE"
printf 'nameserver 10.99.0.1\nsearch svc.cluster.local cluster.local\noptions ndots:5\n' > resolv.conf
printf '127.0.0.1 localhost control-plane\n' > hosts
mount --bind resolv.conf /etc/resolv.conf
mount --bind hosts /etc/hosts
ip link add lan type bridge
ip address add 10.99.0.1/24 dev lan
ip link set lan up

trap '[ $? = 0 ] || tail -n 15 "$K8S_STATE"/log/*.log >&2' EXIT
mkdir log pki && cd pki
key() { openssl ecparam -name prime256v1 -genkey -noout -out "$1.key"; }
key ca && openssl req -x509 -new -key ca.key -subj /CN=ca -days 2 -out ca.crt
certificate() { # file, subject, alternative names
  key "$1"
  openssl req -x509 -new -key "$1.key" -subj "$2" -CA ca.crt -CAkey ca.key -days 2 -out "$1.crt" \
    -addext basicConstraints=CA:FALSE ${3:+-addext "subjectAltName=$3"}
}
user() {
  certificate "$1" "$2"
  cat > "$1.conf" <<Y
{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
 clusters: [{name: c, cluster: {server: "https://10.99.0.1:6443", certificate-authority: ca.crt}}],
 users: [{name: u, user: {client-certificate: $1.crt, client-key: $1.key}}]}
Y
}
key accounts
certificate api /CN=api IP:10.99.0.1,IP:10.96.0.1,DNS:kubernetes.default.svc
user admin /O=system:masters/CN=admin
user controller /CN=system:kube-controller-manager
user scheduler /CN=system:kube-scheduler
user proxy /CN=system:kube-proxy
for n in $MACHINES; do user node-$n /O=system:nodes/CN=system:node:node-$n; done
cd ..

etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
  --listen-peer-urls http://127.0.0.1:2380 > log/etcd.log 2>&1 &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.99.0.1 --bind-address 10.99.0.1 \
  --service-cluster-ip-range 10.96.0.0/16 --authorization-mode Node,RBAC --enable-admission-plugins NodeRestriction \
  --client-ca-file pki/ca.crt --tls-cert-file pki/api.crt --tls-private-key-file pki/api.key \
  --service-account-issuer https://kubernetes.default.svc --service-account-key-file pki/accounts.key \
  --service-account-signing-key-file pki/accounts.key --kubelet-preferred-address-types InternalIP \
  --kubelet-client-certificate pki/admin.crt --kubelet-client-key pki/admin.key > log/apiserver.log 2>&1 &
# A bucket outside Kubernetes, as most deployments have. SeaweedFS puts its sockets into /tmp, so it gets its own.
AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test-secret env --chdir "$K8S_TOOLS/bin" unshare --mount sh -c \
  'mount -t tmpfs tmpfs /tmp && exec ./weed server -dir=/tmp -ip=127.0.0.1 -ip.bind=0.0.0.0 -s3 -s3.port.iceberg=0 \
    -master.volumeSizeLimitMB=256 -volume.max=100' > log/bucket.log 2>&1 &
within 180 kubectl get --raw /readyz
kube-controller-manager --kubeconfig pki/controller.conf --leader-elect=false --secure-port 0 --use-service-account-credentials \
  --service-account-private-key-file pki/accounts.key --root-ca-file pki/ca.crt \
  --flex-volume-plugin-dir /run/flex > log/controller-manager.log 2>&1 &
kube-scheduler --kubeconfig pki/scheduler.conf --leader-elect=false --secure-port 0 > log/scheduler.log 2>&1 &

for n in $MACHINES; do
  "$K8S_SCRIPTS/node.sh" $n < /dev/null > log/node-$n.log 2>&1 &
  ip route add 10.244.$n.0/24 via 10.99.0.1$n
done
# Clients beside the control plane reach services through the kube-proxy of the first machine.
ip route add 10.96.0.0/16 via 10.99.0.11

# With a cache, as in many clusters: a pod's name keeps its old address for that many seconds.
cat > Corefile <<Y
.:53 {
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG c
    ttl $K8S_DNS_CACHE
  }
  cache $K8S_DNS_CACHE
}
Y
coredns -conf Corefile > log/coredns.log 2>&1 &

volumes() {
  echo '{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
    metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}, volumeBindingMode: WaitForFirstConsumer}'
  for n in $MACHINES; do for v in $VOLUMES; do cat <<Y
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: node-$n-$v},
 spec: {storageClassName: local, capacity: {storage: 100Gi}, accessModes: [ReadWriteOnce], local: {path: /var/lib/volumes/$v},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-$n]}]}]}}}}
Y
  done; done
}
{ echo ---; volumes; } | kubectl create --filename - > /dev/null
create_bucket() { printf 's3.bucket.create -name my-bucket\ns3.bucket.list\n' | timeout 30 weed -logtostderr shell -master 127.0.0.1:9333 | grep size:; }
within 180 create_bucket
for n in $MACHINES; do within 180 kubectl wait --for condition=Ready "node/node-$n" --timeout 20s; done
within 180 getent hosts kubernetes.default.svc.cluster.local
echo ready
cat > /dev/null
