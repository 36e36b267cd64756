#!/usr/bin/env bash
# Creates the namespace and the secrets that an overlay needs, applies it, and waits until its pods are ready.
# It can be repeated, and it upgrades a deployment of an earlier release. It deletes no data.
set -euo pipefail

fail() { echo "install.sh: $*" >&2; exit 1; }
usage="usage: install.sh OVERLAY [--lake s3://BUCKET/PREFIX] [--backup s3://BUCKET/PREFIX]"
overlay=${1:-} lake='' backup='' orphan=''
[ -n "$overlay" ] || fail "$usage"
shift
while [ $# -gt 0 ]; do
  case $1:${2:-} in
    --lake:s3://?*) lake=$2 ;;
    --backup:s3://?*) backup=$2 ;;
    *) fail "cannot use \"$1 ${2:-}\"; $usage" ;;
  esac
  shift 2
done
manifests=$(kubectl kustomize "$overlay")
namespace=$(awk '/^  namespace: / && !found++ { print $2 }' <<< "$manifests")
[ -n "$namespace" ] || fail "$overlay/kustomization.yaml sets no namespace"

k() { kubectl --namespace "$namespace" "$@"; }
# An error of kubectl ends the script: it must not pass for an absent secret.
exists() { local found; found=$(k get "$@" --ignore-not-found --output name) || exit 1; [ -n "$found" ]; }
uses() { grep -Eq "(name|secretName): $1\$" <<< "$manifests"; }
random() { od -An -N32 -tx1 /dev/urandom | tr -d ' \n'; }
# Stores lines of NAME=VALUE. They come through a pipe, because other users can read arguments.
store() { k create "$@" --from-env-file /dev/stdin --dry-run=client --output yaml | k apply --server-side --force-conflicts --filename -; }
credentials() {
  [ -z "${AWS_ENDPOINT_URL:-}" ] || echo "WATERSHED_LAKE_S3_ENDPOINT=$AWS_ENDPOINT_URL"
  echo "WATERSHED_LAKE_S3_REGION=${AWS_REGION:-us-east-1}"
  [ -z "${AWS_ACCESS_KEY_ID:-}" ] || echo "WATERSHED_LAKE_S3_ACCESS_KEY_ID=$AWS_ACCESS_KEY_ID"
  [ -z "${AWS_SECRET_ACCESS_KEY:-}" ] || echo "WATERSHED_LAKE_S3_SECRET_ACCESS_KEY=$AWS_SECRET_ACCESS_KEY"
}

# copy_secret VOLUME KEY NAME: the manifests of 0.1.0 gave secrets a digest in their names.
copy_secret() {
  local old value
  old=$(k get pod watershed-0 --output "jsonpath={.spec.volumes[?(@.name=='$1')].secret.secretName}")
  if [ -z "$old" ] || exists secret "$3"; then return; fi
  value=$(k get secret "$old" --output "go-template={{.data.$2 | base64decode}}")
  echo "$2=$value" | store secret generic "$3"
}

# Takes over from the manifests of 0.1.0. It looks at pod 0 too, which is the last to change after a plain `kubectl apply`.
adopt() {
  local spec pod settings
  spec=$(k get statefulset watershed --ignore-not-found --output 'jsonpath={.spec}')
  pod=$(k get pod watershed-0 --ignore-not-found --output 'jsonpath={.spec}')
  case ${pod:-$spec} in '' | *watershed-kept*) return ;; esac
  settings=$(k exec watershed-0 -- watershed config --config /etc/watershed/watershed.toml) ||
    fail "pod watershed-0 must be running, so that its settings can be kept"
  {
    sed -n 's/^shards = /WATERSHED_SHARDS=/p' <<< "$settings"
    case $settings in *'catalog = "none"'*) printf 'WATERSHED_HOT_MAX_AGE=0s\nWATERSHED_HOT_MAX_SIZE=0B\n' ;; esac
  } | store configmap watershed-kept
  # Only now: a new pod may be waiting for the admin key, and must find the kept settings when it starts.
  copy_secret admin-key key watershed-admin
  copy_secret r2 token watershed-r2
  # This field cannot be changed. The pod and its volume stay, and the new StatefulSet takes them over.
  case $spec in *OrderedReady*) k delete statefulset watershed --cascade=orphan; orphan=watershed-0 ;; esac
}

[ -z "$lake" ] || uses watershed-bucket || fail "--lake: $overlay has no lake in a bucket; use the overlay s3 or single-s3"
[ -z "$lake" ] || ! uses seaweedfs || fail "--lake: $overlay has a bucket of its own"
if [ -n "$lake$backup" ] && [ -n "${AWS_SESSION_TOKEN:-}" ]; then
  fail "AWS_SESSION_TOKEN is set, and such keys expire; use lasting keys, or none for a web identity"
fi
if uses watershed-bucket && ! uses seaweedfs && [ -z "$lake" ] && ! exists secret watershed-bucket; then
  fail "$overlay needs --lake s3://BUCKET/PREFIX"
fi
if uses watershed-backup && [ -z "$backup" ] && ! exists secret watershed-backup; then
  fail "$overlay needs --backup s3://BUCKET/PREFIX"
fi
running=$(k get statefulset watershed --ignore-not-found --output 'jsonpath={.spec.replicas}')
wanted=$(awk '/^  replicas: / { count = $2 } /^  serviceName: watershed-cluster$/ { print count }' <<< "$manifests")
if [ "${running:-0}" -gt $((wanted + 1)) ]; then
  fail "$overlay has $wanted replicas and $running are running; drain and remove one at a time, or shards lose their quorum"
fi

if ! exists namespace "$namespace"; then
  kubectl create namespace "$namespace"
  kubectl label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted
fi
adopt
if [ -n "${R2_TOKEN:-}" ]; then echo "token=$R2_TOKEN" | store secret generic watershed-r2; fi
if uses watershed-r2 && ! exists secret watershed-r2; then fail "$overlay needs the variable R2_TOKEN"; fi
exists secret watershed-admin || echo "key=$(random)" | store secret generic watershed-admin
exists secret watershed-cluster || echo "secret=$(random)" | store secret generic watershed-cluster
if uses seaweedfs && ! exists secret watershed-bucket; then
  {
    echo WATERSHED_LAKE_WAREHOUSE=s3://watershed/lake
    AWS_ENDPOINT_URL=http://seaweedfs.$namespace.svc:8333 AWS_ACCESS_KEY_ID=watershed AWS_SECRET_ACCESS_KEY=$(random) credentials
  } | store secret generic watershed-bucket
fi
[ -z "$lake" ] || { echo "WATERSHED_LAKE_WAREHOUSE=$lake"; credentials; } | store secret generic watershed-bucket
[ -z "$backup" ] || { echo "BACKUP_URL=$backup"; credentials; } | store secret generic watershed-backup

# All or nothing: a field that cannot be changed would otherwise leave the rest applied.
kubectl apply --dry-run=server --filename - <<< "$manifests" > /dev/null
kubectl apply --filename - <<< "$manifests"
# A new StatefulSet counts as rolled out while it still has the old pod.
[ -z "$orphan" ] || k delete pod "$orphan" --ignore-not-found
if uses seaweedfs; then k rollout status statefulset/seaweedfs --timeout 15m; fi
k rollout status statefulset/watershed --timeout 15m
