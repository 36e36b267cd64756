#!/bin/sh
# Tries an installed program: a node on free ports of the loopback interface ingests, archives and
# queries. The arguments start the program, as in `try.sh watershed` or `try.sh qemu-aarch64 FILE`.
set -eu
folder=$(mktemp -d)
: >"$folder/log"
"$@" serve --data-dir "$folder/data" --grpc-addr 127.0.0.1:0 --http-addr 127.0.0.1:0 \
  --flush-interval 1s >"$folder/log" 2>&1 &
node=$!
trap 'kill $node 2>/dev/null || :; wait; rm -rf "$folder"' EXIT

fail() {
  echo "failed: $1" >&2
  cat "$folder/log" >&2
  exit 1
}

# Repeats a command for two minutes, while the node runs.
await() {
  left=120
  until "$@"; do
    left=$((left - 1))
    if [ $left = 0 ] || ! kill -0 $node; then fail "$*"; fi
    sleep 1
  done
}

counts() {
  table=$1
  shift
  [ "$("$@" query --format csv "SELECT count(*) FROM $table" | tail -n 1)" = 20 ]
}

await grep -q OTLP/gRPC "$folder/log"
WATERSHED_ENDPOINT=$(sed -n 's/.*OTLP.gRPC.*_ENDPOINT=\([^ ]*\).*/\1/p' "$folder/log")
export WATERSHED_ENDPOINT
"$@" send --count 20
counts events "$@" || fail "the events are not there"
await counts "events WHERE _tier = 'lake'" "$@"
! grep -e '<jemalloc>' -e ' ERROR ' "$folder/log" || fail "the node reports an error"
kill $node
wait $node || fail "the node did not stop cleanly"
echo "$("$@" --version) ingests, archives and queries"
