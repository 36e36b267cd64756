# Lets documented commands run unchanged, one after another. It must be sourced in new network,
# mount and process namespaces: the commands use the default ports and system folders.
set -eEo pipefail
[[ $$ == 1 ]]
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
ip link set lo up
mount -t tmpfs none /mnt
mount -t tmpfs none /var/lib
node=

stop_node() {
  if [[ $node ]]; then kill "$node"; wait "$node"; fi
  node=
}

# A reader would start a node in another terminal, and end a stream with Ctrl-C.
watershed() {
  echo "+ watershed $*" >&2
  case "$*" in
    *--help | serve*--grpc-addr\ 127.*) env watershed "$@" ;;
    serve*)
      stop_node
      : > node.log
      env watershed "$@" 2>> node.log &
      node=$!
      until grep -q 'is ready' node.log; do
        kill -0 $node || { cat node.log >&2; return 1; }
        sleep 0.05
      done ;;
    restore*)
      [[ -e $2 ]] || env watershed backup "$2"
      env watershed "$@" ;;
    tail*) timeout 1 watershed "$@" || [[ $? == 124 ]] ;;
    sql*) env watershed "$@" <<< 'SELECT 1' ;;
    cluster\ status*) timeout 60 bash -c 'until watershed "$@"; do sleep 0.5; done' - "$@" ;;
    *) env watershed "$@" ;;
  esac
}

curl() {
  case "$1" in
    -N*) env curl --fail-with-body --max-time 1 "$@" || [[ $? == 28 ]] ;;
    *) env curl --fail-with-body "$@" ;;
  esac
}

watershed serve --data-dir first-node
watershed send
watershed sources otel --example | tee traces.json | curl -s --json @- http://127.0.0.1:4318/v1/traces
